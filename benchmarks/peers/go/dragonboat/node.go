package main

import (
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"sync"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
)

// serve runs a node until its standard input ends.
func serve(directory string, nodeID uint64, raftAddresses, loadAddresses []string, shards uint64) {
	for _, name := range []string{"dragonboat", "config", "logdb", "raft", "rsm", "transport", "grpc", "settings"} {
		logger.GetLogger(name).SetLevel(logger.ERROR)
	}
	address := raftAddresses[nodeID-1]
	// The timing settings have no defaults. The rest are dragonboat's defaults, including a synced log.
	settings := config.NodeHostConfig{NodeHostDir: directory, RTTMillisecond: 100, RaftAddress: address}
	if shards > 1 {
		// Many shards use all 16 log databases, whose default write buffers preallocate over 10 GB per node.
		settings.Expert.LogDB = config.GetSmallMemLogDBConfig()
	}
	host, err := dragonboat.NewNodeHost(settings)
	if err != nil {
		log.Fatal(err)
	}
	members := make(map[uint64]dragonboat.Target)
	for i, address := range raftAddresses {
		members[uint64(i)+1] = address
	}
	for shard := uint64(1); shard <= shards; shard++ {
		replica := config.Config{ReplicaID: nodeID, ShardID: shard, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true}
		if err := host.StartReplica(members, false, newPairs, replica); err != nil {
			log.Fatal(err)
		}
	}
	http.HandleFunc("POST /led", func(w http.ResponseWriter, _ *http.Request) {
		var led []uint64
		for shard := uint64(1); shard <= shards; shard++ {
			if leader, _, known, _ := host.GetLeaderID(shard); known && leader == nodeID {
				led = append(led, shard)
			}
		}
		_ = json.NewEncoder(w).Encode(led)
	})
	var filled sync.Once
	http.HandleFunc("POST /run", func(w http.ResponseWriter, r *http.Request) {
		var t task
		if err := json.NewDecoder(r.Body).Decode(&t); err != nil || len(t.Shards) == 0 {
			http.Error(w, "invalid workload", http.StatusBadRequest)
			return
		}
		filled.Do(func() { fill(host, t) })
		_ = json.NewEncoder(w).Encode(measure(host, t))
	})
	go func() { log.Fatal(http.ListenAndServe(loadAddresses[nodeID-1], nil)) }()
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}
