// Package quit keeps a QUIT that comes while the program is still starting.
//
// Go's runtime answers a QUIT with a trace of all goroutines and exit code 2, until
// the program asks for that signal. So this package asks early. Packages are initialized
// before main, and this one, which imports next to nothing, before most others.
//
// One noun: the signal, which is kept until [Release].
package quit
