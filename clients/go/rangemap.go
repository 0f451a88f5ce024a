package quorate

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"sort"
	"strconv"
	"strings"

	pb "quorate/client/quoratev1"
)

const positionHashBytes = 8

// A rangeMap is an immutable view of which range owns which keys. It covers every key, but may be out
// of date. An unsharded group is one range with the group's name.
type rangeMap struct {
	partitioning pb.Partitioning // unspecified if the group is not sharded
	intervals    []interval      // sorted; each ends where the next starts
}

type interval struct {
	start []byte
	name  string
}

// A target is the position that a routing key selects.
type target struct {
	position     []byte
	before, last bool
}

func (t target) below(border []byte) bool {
	order := bytes.Compare(t.position, border)
	return !t.last && (order < 0 || order == 0 && t.before)
}

// rangeID returns the ID in a range's name, TENANT/NAME:ID, or 0 for a group's name.
func rangeID(name string) (id uint64) {
	if _, suffix, ok := strings.Cut(name, ":"); ok {
		id, _ = strconv.ParseUint(suffix, 10, 64) // The node refuses a malformed name.
	}
	return id
}

func newRangeMap(group string, listed *pb.ListRangesResponse) (*rangeMap, error) {
	if listed.Sharding == nil {
		return &rangeMap{intervals: []interval{{name: group}}}, nil
	}
	m := &rangeMap{partitioning: listed.Sharding.Partitioning}
	for _, r := range listed.Ranges {
		if r.Bounds != nil {
			m.intervals = append(m.intervals, interval{r.Bounds.Start, r.Name})
		}
	}
	if m.partitioning != Ordered && m.partitioning != Hashed || len(m.intervals) == 0 || len(m.intervals[0].start) > 0 {
		return nil, unexpected("the node returned a range map that this client cannot use")
	}
	return m, nil
}

// locate returns a key's target, and the index of the interval that contains it.
func (m *rangeMap) locate(key *pb.Route) (target, int) {
	t := target{position: key.Key, before: key.Before, last: key.Before && len(key.Key) == 0}
	if m.partitioning == Hashed {
		digest := sha256.Sum256(key.Key)
		t.position = slices.Concat(digest[:positionHashBytes], key.Key)
	}
	return t, sort.Search(len(m.intervals)-1, func(i int) bool { return t.below(m.intervals[i+1].start) })
}

func (m *rangeMap) owner(key *pb.Route) string {
	_, i := m.locate(key)
	return m.intervals[i].name
}

// redirected applies the redirect in an error's metadata. It returns m if there is nothing to learn.
func (m *rangeMap) redirected(key *pb.Route, refusedBy string, metadata map[string]string) *rangeMap {
	t, i := m.locate(key)
	// A node omits a very long end. The neighbor then gets the whole interval, and refuses the rest.
	end, err := hex.DecodeString(metadata["range_end"])
	neighbor, sharded := metadata["neighbor"], m.partitioning != pb.Partitioning_PARTITIONING_UNSPECIFIED
	if !sharded || err != nil || neighbor == "" || m.intervals[i].name != refusedBy || t.below(end) {
		return m
	}
	intervals := slices.Clone(m.intervals)
	if bytes.Compare(end, intervals[i].start) > 0 {
		intervals = slices.Insert(intervals, i+1, interval{end, neighbor})
	} else {
		intervals[i].name = neighbor
	}
	return &rangeMap{m.partitioning, slices.CompactFunc(intervals, func(a, b interval) bool { return a.name == b.name })}
}
