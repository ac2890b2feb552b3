// The names of slots. An acquire with `slots` is granted one of the leases NAME~1, NAME~2 and so on.

/** The value of `slots` for a reader. A writer passes no `slots`. */
export const SHARED = 1024;

/** Returns the lease and the number of a slot. For any other name, it returns that name and 0. */
export function splitSlot(name: string): { base: string; slot: number } {
  const [, base, number] = /^(.+)~([1-9]\d{0,3})$/.exec(name) ?? [];
  return base && Number(number) <= SHARED
    ? { base, slot: Number(number) }
    : { base: name, slot: 0 };
}

/** Reports whether an acquire may be granted the named lease or slot. */
export function asksFor(acquire: { name: string; slots?: number }, name: string): boolean {
  const { base, slot } = splitSlot(name);
  return base === acquire.name && (acquire.slots ? slot > 0 && slot <= acquire.slots : slot === 0);
}
