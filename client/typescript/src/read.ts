// Reads leases. The client's own leases learn from a result before the program sees it.

import * as api from "./api.js";
import type { Call } from "./call.js";
import type { Reply } from "./cluster.js";
import type { Session } from "./session.js";
import type { LeaseInfo } from "./types.js";

export async function get(session: Session, call: Call, name: string): Promise<Reply<LeaseInfo>> {
  const reply = await session.cluster.call(call, api.get(name));
  session.holdings.sawState(reply.value);
  return reply;
}

export async function* list(
  session: Session,
  prefix: string,
  newCall: () => Call,
): AsyncGenerator<LeaseInfo, void> {
  let after = "";
  do {
    const page = await session.cluster.call(newCall(), api.list(prefix, after));
    const { leases, next, index } = page.value;
    const covers = (name: string) =>
      name.startsWith(prefix) && name > after && (next === "" || name <= next);
    session.holdings.sawPage(leases, index, covers);
    yield* leases;
    after = next;
  } while (after);
}
