package main

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"strconv"
	"sync"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
)

const shard = 1

// serve runs a node until its standard input ends.
func serve(folder string, number uint64, raftAddresses, loadAddresses []string) {
	for _, name := range []string{"dragonboat", "config", "logdb", "raft", "rsm", "transport", "grpc", "settings"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	address := raftAddresses[number-1]
	// These times have no defaults; the others are as dragonboat has them, with a synced log.
	host, err := dragonboat.NewNodeHost(config.NodeHostConfig{NodeHostDir: folder, RTTMillisecond: 100, RaftAddress: address})
	if err != nil {
		log.Fatal(err)
	}
	members := make(map[uint64]dragonboat.Target)
	for i, address := range raftAddresses {
		members[uint64(i)+1] = address
	}
	replica := config.Config{ReplicaID: number, ShardID: shard, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true}
	if err := host.StartReplica(members, false, newPairs, replica); err != nil {
		log.Fatal(err)
	}
	var filled sync.Once
	http.HandleFunc("GET /{size}/{load}", func(w http.ResponseWriter, r *http.Request) {
		if leader, _, known, _ := host.GetLeaderID(shard); !known || leader != number {
			http.Error(w, "this node is not the leader", http.StatusMisdirectedRequest)
			return
		}
		size, err := strconv.Atoi(r.PathValue("size"))
		load, loadErr := parseLoad(r.PathValue("load"))
		if err != nil || loadErr != nil {
			http.Error(w, "invalid workload", http.StatusBadRequest)
			return
		}
		filled.Do(func() { fill(host, size) })
		fmt.Fprint(w, measure(host, load, size))
	})
	go func() { log.Fatal(http.ListenAndServe(loadAddresses[number-1], nil)) }()
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}
