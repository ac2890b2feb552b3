package lab

// Board holds the faults that are active in one node.
//
// Deprecated: Use [Injector].
type Board = Injector

// HoldsBack counts a message or a dial that a link fault has held back.
//
// Deprecated: Use [Injector.CountHeldBack].
func (i *Injector) HoldsBack() { i.CountHeldBack() }

// Quiet reports whether no fault is active.
//
// Deprecated: Use [Injector.Empty].
func (i *Injector) Quiet() bool { return i.Empty() }

// Roll returns a random number from 0 to n-1.
//
// Deprecated: Use [Injector.Random].
func (i *Injector) Roll(n int64) int64 { return i.Random(n) }
