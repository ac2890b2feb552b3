// Package conntest says what tests expect of a connection.
//
// One noun: a net.Conn, on which a test calls [Send] and then [WantText], [WantSilence] or [WantEnd].
package conntest
