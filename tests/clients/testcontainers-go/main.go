// Starts an image with the Kafka module of Testcontainers, and runs a command with its address: testcontainers IMAGE COMMAND...
package main

import (
	"context"
	"log"
	"os"
	"os/exec"

	"github.com/testcontainers/testcontainers-go/modules/kafka"
)

func main() {
	ctx := context.Background()
	// The module's own example has this id, which is no UUID.
	container, err := kafka.Run(ctx, os.Args[1], kafka.WithClusterID("test-cluster"))
	check(err)
	brokers, err := container.Brokers(ctx)
	check(err)

	command := exec.Command(os.Args[2], append(os.Args[3:], brokers[0])...)
	command.Stdout, command.Stderr = os.Stdout, os.Stderr
	check(command.Run())
	check(container.Terminate(ctx))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
