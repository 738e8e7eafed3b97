// This program starts pawl as the manual shows for Go. It then runs its arguments with the address in PAWL_BROKERS.
package main

import (
	"context"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	container, err := kafka.Run(ctx, "pawl-testcontainers:8.0.0")
	defer testcontainers.TerminateContainer(container)
	if err != nil {
		return err
	}
	servers, err := container.Brokers(ctx)
	if err != nil {
		return err
	}
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Env = append(cmd.Environ(), "PAWL_BROKERS="+servers[0])
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}
