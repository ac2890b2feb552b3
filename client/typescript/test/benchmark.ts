// Measures how fast one process acquires and releases leases, with one caller and with 64.
//
// It uses the built package, and the cluster that LEASEHOLD_SERVER names or the local cluster. The
// optional argument is the number of further leases that the client holds meanwhile.
// docs/PERFORMANCE.md has the command and the results.

import { Client } from "leasehold";

const CALLERS = [1, 64];
/** These rounds open the connections, and give the compiler time to optimize. */
const WARM_UP_ROUNDS = 3;
const ROUNDS = 5;
const ROUND_MS = 2000;

await using client = new Client();
const prefix = `benchmark/${Date.now()}`;

async function runRound(callers: number): Promise<{ rate: number; costMs: number }> {
  const [begun, used] = [performance.now(), process.cpuUsage()];
  let cycles = 0;
  const repeat = async (name: string) => {
    while (performance.now() < begun + ROUND_MS) await client.withLease(name, () => cycles++);
  };
  await Promise.all(Array.from({ length: callers }, (_, i) => repeat(`${prefix}/${i}`)));
  const { user, system } = process.cpuUsage(used);
  const seconds = (performance.now() - begun) / 1000;
  return { rate: cycles / seconds, costMs: (user + system) / 1000 / cycles };
}

function median(values: number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? NaN;
}

const held = Number(process.argv[2] ?? 0);
if (!Number.isInteger(held) || held < 0) throw new Error("the argument must be a number of leases");
for (let i = 0; i < held; i++) await client.acquire(`${prefix}/held/${i}`);

for (const callers of CALLERS) {
  for (let i = 0; i < WARM_UP_ROUNDS; i++) await runRound(callers);
  const rounds = [];
  for (let i = 0; i < ROUNDS; i++) rounds.push(await runRound(callers));
  const rate = median(rounds.map((round) => round.rate)).toFixed(0);
  const cost = median(rounds.map((round) => round.costMs)).toFixed(2);
  console.log(`callers=${callers}: ${rate} cycles/s, ${cost} ms of processor time per cycle`);
}
