// Command dragonboat runs one node of a three-node dragonboat cluster, or its load generator.
//
//	dragonboat node DIRECTORY NODE_ID RAFT_ADDRESSES LOAD_ADDRESSES SHARDS
//	dragonboat load LOAD_ADDRESSES VALUE_BYTES SHARDS RANDOM_KEYS
//
// dragonboat is a library without a client protocol, so the workload runs inside each leader's process and its requests
// cross no network. `load` only reads one workload per line of standard input, and asks the leaders to run it.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func argument(index int) int { return must(strconv.Atoi(os.Args[index])) }

func main() {
	log.SetFlags(0)
	switch {
	case len(os.Args) == 7 && os.Args[1] == "node":
		serve(os.Args[2], uint64(argument(3)), strings.Split(os.Args[4], ","), strings.Split(os.Args[5], ","), uint64(argument(6)))
	case len(os.Args) == 6 && os.Args[1] == "load":
		nodes, shards := strings.Split(os.Args[2], ","), argument(4)
		data := dataset{ValueBytes: argument(3), RandomKeys: argument(5) / shards}
		for loads := bufio.NewScanner(os.Stdin); loads.Scan(); {
			fmt.Println(must(runAtLeaders(nodes, shards, data, must(parseLoad(loads.Text())))))
		}
	default:
		log.Fatal("invalid arguments: see main.go for usage")
	}
}
