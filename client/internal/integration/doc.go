// Package integration tests package client against real nodes on an in-memory network.
// It contains only tests.
//
// These tests are not in package client because "go mod tidy" records the dependencies of
// an imported package's tests. Every program that uses the client would list Raft and the
// rest of the server's dependencies in its go.sum.
package integration
