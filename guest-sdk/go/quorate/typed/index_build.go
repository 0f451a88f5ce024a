package typed

import (
	"slices"
	"strings"

	"quorate"
	"quorate/store"
)

const (
	// The host fires upgradeTimer during an upgrade from a plugin that also requested it, or else firstUpgradeTimer.
	upgradeTimer      = 1<<31 - 1
	firstUpgradeTimer = 1<<31 - 2
	buildTimer        = 1<<31 - 3

	maxStepPairs    = 256
	maxStepWrites   = 256
	maxStepRowBytes = 64 << 10
)

// upgradeIndexes starts or continues a build. Unless the previous plugin maintained the stored state, it may have
// changed rows without their entries.
func (p *Plugin) upgradeIndexes(raw *quorate.Context, maintained bool) {
	old, found := loadIndexState()
	if !found && len(p.indexes) == 0 {
		return
	}
	if !maintained {
		old = indexState{}
	}
	state := p.newIndexState(old)
	if state.cursor = routesPrefix; maintained && state.hasDefinitionsOf(old) {
		state.cursor = old.cursor
	}
	if state.cursor != "" {
		p.buildStep(raw, state)
	}
}

// adoptIndexes starts a build unless the adopted pairs have complete entries for exactly the plugin's indexes. It also
// restarts a running build, which may have passed some of the adopted entries, and would then delete only the others.
func (p *Plugin) adoptIndexes(raw *quorate.Context, source indexState) {
	own, found := p.currentIndexState()
	if own.cursor != "" || source.cursor != "" || !source.hasDefinitionsOf(p.newIndexState()) {
		state := p.newIndexState(own, source)
		state.cursor = routesPrefix
		state.save()
		raw.SetTimer(buildTimer, raw.TimeMs)
	} else if !found && len(own.indexes) > 0 {
		own.save()
	}
}

func (p *Plugin) continueBuild(raw *quorate.Context) {
	if state, _ := loadIndexState(); state.cursor != "" {
		p.buildStep(raw, state)
	}
}

// A step is the bounded part of a build that one timer call does.
type step struct {
	indexState
	unbuilt          []*index
	writes, rowBytes int
	warned           bool
}

func (p *Plugin) buildStep(raw *quorate.Context, state indexState) {
	s := step{indexState: state}
	for _, x := range p.indexes {
		if state.lists(x.layout().indexIdentity, false) {
			s.unbuilt = append(s.unbuilt, x)
		}
	}
	pairs := s.scan(maxStepPairs)
	for len(pairs) > 0 && s.writes < maxStepWrites && s.rowBytes < maxStepRowBytes {
		s.cursor, pairs = s.handle(pairs[0]), pairs[1:]
	}
	if len(pairs) > 0 || len(s.scan(1)) > 0 {
		raw.SetTimer(buildTimer, raw.TimeMs)
	} else {
		s.cursor = ""
		for i := range s.indexes {
			s.indexes[i].built = true
		}
	}
	s.save()
}

func (s *step) scan(limit uint32) []store.Pair {
	start := s.cursor
	if tooLong(start) {
		// The cursor after a key of the maximum length is not a valid bound.
		start = successor(start[:len(start)-1])
	}
	return rawStore.Scan([]byte(start), []byte(duePrefix), limit, false)
}

// handle returns the cursor for a step that ends with this pair.
func (s *step) handle(pair store.Pair) string {
	storeKey := string(pair.Key)
	route, rest := cutEncodedTexts(storeKey, 1)
	if strings.HasPrefix(rest, callTag) {
		return route + callTag + beyond
	}
	if rest, isEntry := strings.CutPrefix(rest, entryTag); isEntry {
		id, values := cutEncodedTexts(rest, 2)
		switch {
		case !slices.ContainsFunc(s.indexes, func(x listedIndex) bool { return x.built && x.id == id }):
			rawStore.Delete(pair.Key)
			s.writes++
		case strings.HasPrefix(values, violationTag):
			// Violations sort after the end of the entries, so that cursor would move backwards.
			return route + entryTag + id + violationTag + beyond
		default:
			return route + entryTag + id + beyond
		}
	}
	if rest, isRow := strings.CutPrefix(rest, rowTag); isRow {
		if table, key := cutEncodedTexts(rest, 1); !s.indexRow(route, table, key, pair.Value) && table != "" {
			return route + rowTag + table + beyond
		}
	}
	return storeKey + "\x00"
}

// indexRow writes a row's entries, and reports whether its table has an unbuilt index. The table's name is encoded.
func (s *step) indexRow(route, table, key string, stored []byte) bool {
	covers := func(x *index) bool { return table != "" && strings.HasPrefix(x.layout().id, table) }
	if !slices.ContainsFunc(s.unbuilt, covers) {
		return false
	}
	row := parseRow(stored)
	s.rowBytes += len(stored)
	for _, x := range s.unbuilt {
		if covers(x) {
			s.addEntry(x, route, key, x.entry(route, key, row))
		}
	}
	return true
}

func (s *step) addEntry(x *index, route, key, entry string) {
	if entry == "" {
		return
	}
	s.writes++
	var other string
	if x.unique {
		other = owner(entry)
	}
	if !tooLong(entry) && (other == "" || other == key) {
		rawStore.Put([]byte(entry), []byte(key))
		return
	}
	rawStore.Put(x.layout().violation(route, key), []byte(key))
	if !s.warned {
		s.warned = true
		routingKey, _ := cutRoute(route[len(routesPrefix):])
		quorate.Host{}.Log(quorate.Warn, "%s: a row under the routing key %.64q is a duplicate, or its entry is too "+
			"long; lookups are rejected with %s, which names the row", x, routingKey, indexViolated)
	}
}
