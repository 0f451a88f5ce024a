// Quickstart submits a command, receives its event, and queries the state.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"strings"

	quorate "quorate/client"
)

func main() {
	ctx := context.Background()
	servers := cmp.Or(os.Getenv("QUORATE_SERVER"), "127.0.0.1:7300")
	client := must(quorate.New(quorate.Config{Addresses: strings.Split(servers, ",")}))
	defer client.Close()
	counter := client.Group("demo/counter")
	watch := must(counter.Watch(ctx))
	defer watch.Close()
	fmt.Printf("%s\n", must(counter.Submit(ctx, []byte("add 1"))).Payload)
	fmt.Printf("%s\n", must(watch.Next()).(quorate.Event).Payload)
	fmt.Printf("%s\n", must(counter.Query(ctx, []byte("get"))).Payload)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
