// This repeats a setting of go.mod, which "go install PACKAGE@VERSION" ignores.
//go:debug x509negativeserial=1

// Command pawl runs a Kafka-protocol broker and provides client and admin tools.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/commands"
	_ "github.com/pawlbroker/pawl/internal/objstore/backend/azure" // here, so that no other program links Azure's SDK
)

func main() {
	// The first signal starts a graceful shutdown and removes the handler, so a second one terminates the
	// process at once.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	app := cli.New(os.Stdin, os.Stdout, os.Stderr, os.Getenv)
	os.Exit(app.Execute(ctx, commands.Root(app), os.Args[1:]))
}
