// Package deadline provides [Wait], which waits on a condition variable with a deadline. The
// connections of transport/memory and transport/faulty use it to implement the read and write
// deadlines of net.Conn.
package deadline
