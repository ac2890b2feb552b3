// Command redis-server is a small Redis server for machines that do not have Redis installed. It
// keeps its data only in memory.
//
//	go run ./redis-server 127.0.0.1:6379
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"leasehold/examples/localredis"
)

func main() {
	address := "127.0.0.1:6379"
	if len(os.Args) == 2 {
		address = os.Args[1]
	}
	if len(os.Args) > 2 || address == "-h" || address == "--help" {
		fmt.Fprintln(os.Stderr, "usage: redis-server [HOST:PORT] (default: 127.0.0.1:6379)")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server, err := localredis.Start(address)
	if err != nil {
		fmt.Fprintln(os.Stderr, "redis-server:", err)
		os.Exit(1)
	}
	defer server.Close()
	fmt.Println("a small Redis server is listening on", server.Address())
	<-ctx.Done()
}
