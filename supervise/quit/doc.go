// Package quit catches a SIGQUIT that arrives while the program is still starting, and keeps it
// until the program calls [Release].
//
// Until a program subscribes to SIGQUIT, the Go runtime responds to that signal by printing all
// goroutines and exiting with code 2. This package subscribes in its init function. It imports very
// little, so it is initialized before most other packages.
package quit
