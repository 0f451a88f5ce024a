// A group of three dragonboat nodes, each in a process of its own, and the load for it.
//
//	dragonboat node FOLDER NUMBER RAFT_ADDRESSES LOAD_ADDRESSES
//	dragonboat load LOAD_ADDRESSES VALUE_BYTES
//
// dragonboat is a library without a protocol for clients: its load runs in the process of the leader, so that
// nothing of it crosses a network. `load` only asks for the one that each line of its standard input names.
package main

import (
	"bufio"
	"log"
	"os"
	"strconv"
	"strings"
)

func main() {
	log.SetFlags(0)
	switch {
	case len(os.Args) == 6 && os.Args[1] == "node":
		number, err := strconv.ParseUint(os.Args[3], 10, 64)
		if err != nil {
			log.Fatal(err)
		}
		serve(os.Args[2], number, strings.Split(os.Args[4], ","), strings.Split(os.Args[5], ","))
	case len(os.Args) == 4 && os.Args[1] == "load":
		for loads := bufio.NewScanner(os.Stdin); loads.Scan(); {
			askLeader(strings.Split(os.Args[2], ","), os.Args[3], loads.Text())
		}
	default:
		log.Fatal("invalid arguments: see main.go for usage")
	}
}
