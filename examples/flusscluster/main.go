// Command flusscluster runs a local Fluss cluster for trying the examples, until it is
// interrupted. It needs Java 25 and, the first time, Maven. Its data is temporary.
//
//	go run ./examples/flusscluster
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
)

func main() {
	port := flag.Int("port", 9123, "the coordinator's port on 127.0.0.1")
	flag.Parse()
	log.SetFlags(0)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	fmt.Println("starting Fluss", flusstest.Version)
	cluster, err := flusstest.StartCluster(ctx, flusstest.ClusterOptions{
		Port: *port, QuickStart: true,
		// Don't declare a server dead just because the machine is busy.
		Config: map[string]string{"zookeeper.client.session-timeout": "20s"},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer cluster.Close()
	fmt.Printf("Fluss is ready at %s. Press Ctrl-C to stop it and delete its data.\n", cluster.Bootstrap())
	<-ctx.Done()
}
