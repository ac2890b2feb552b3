// Package conntest provides test assertions for a net.Conn. A test typically calls [Send] on one
// end of a connection, and then [WantText], [WantSilence] or [WantEnd] on the other end.
package conntest
