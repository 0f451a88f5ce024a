package typed

import (
	"fmt"
	"iter"
	"strings"

	"quorate"
)

// A Migration converts the state during an upgrade. As a [Writer], it accesses the rows without a routing key.
type Migration struct {
	QueryContext
	// From is the version of the stored state. After a rollback, it is higher than the plugin's.
	From uint32
	// Store is the raw store, for adopting an untyped plugin's state. The SDK owns the keys that start with 0xFE.
	Store UntypedStore
}

func (*Migration) canWrite() {}

// SetStateVersion declares the version of the plugin's state, which is 0 by default. Call it from an init function.
// When a group upgrades from another state version, migrate runs once. If it fails, the group keeps its previous
// plugin and state.
func (p *Plugin) SetStateVersion(version uint32, migrate func(*Migration) error) {
	p.version, p.migrate = version, migrate
	p.export()
}

// StateVersion returns the version of the plugin's state.
func (p *Plugin) StateVersion() uint32 { return p.version }

// Migrate converts the state from another state version.
func (p *Plugin) Migrate(from uint32) error {
	if p.migrate == nil {
		return quorate.Reject("no migration from state version %d to %d; define one with SetStateVersion", from, p.version)
	}
	if err := p.runMigration(&Migration{From: from}); err != nil {
		return quorate.Reject("%v", err)
	}
	return nil
}

func (p *Plugin) runMigration(m *Migration) (err error) {
	defer m.indexes().catchAbort(&err)
	return p.migrate(m)
}

// Route returns a Writer for the rows under a routing key.
func (m *Migration) Route(key string) Writer {
	if len(key) > maxRoutingKeyBytes {
		panic(fmt.Sprintf("the routing key %.64q exceeds %d bytes", key, maxRoutingKeyBytes))
	}
	return &Migration{QueryContext: QueryContext{route: key, view: m.indexes()}, From: m.From}
}

// Routes yields a Writer for each routing key that has rows or scheduled calls, including the empty one.
func (m *Migration) Routes() iter.Seq[Writer] {
	return func(yield func(Writer) bool) {
		for start := routesPrefix; ; {
			first := rawStore.Scan([]byte(start), []byte(duePrefix), 1, false)
			if len(first) == 0 {
				return
			}
			route, rest := cutRoute(string(first[0].Key[len(routesPrefix):]))
			if strings.HasPrefix(rest, entryTag) {
				// The entries of a dropped index can outlast their rows.
				start = routesPrefix + encodeRoute(route) + rowTag
				continue
			}
			if !yield(m.Route(route)) {
				return
			}
			start = routesPrefix + encodeRoute(route) + beyond
		}
	}
}

// Convert rewrites every row of a table, under every routing key. Old is the type of the stored rows. Each row is
// checked against unique indexes as it is written.
func Convert[K comparable, Old, V any](m *Migration, table Table[K, V], convert func(K, Old) V) {
	stored := Range[K, Old]{table: table.table, end: beyond}
	for route := range m.Routes() {
		for key, old := range stored.All(route) {
			if err := table.TryPut(route, key, convert(key, old)); err != nil {
				m.indexes().abortOn(fmt.Errorf("%w (row %v under the routing key %q)", err, key, route.RoutingKey()))
			}
		}
	}
}

// Clear deletes every row of a table, under every routing key. The table need not be defined.
func (m *Migration) Clear(table string) {
	for route := range m.Routes() {
		clearTable(routePrefix(route), table)
	}
}

func clearTable(route, name string) {
	for _, tag := range []string{entryTag, rowTag} {
		prefix := route + tag + encodeText(name)
		rawStore.DeleteRange([]byte(prefix), []byte(prefix+beyond))
	}
}

// aside is the name of a temporary table. No defined table has it, and it makes no store key longer.
const aside = ""

// Move moves every row of the table named from to another, under every routing key. OldK and Old are the types of the
// stored keys and rows, whose table need not be defined. To change only the keys, pass the name of the same table.
// Move panics if a new key is taken.
func Move[OldK, K comparable, Old, V any](m *Migration, from string, to Table[K, V], convert func(OldK, Old) (K, V)) {
	old, source := Range[OldK, Old]{table: &table{name: from}}, &table{name: from}
	if from == to.table.name {
		source.name = aside
	}
	for route := range m.Routes() {
		prefix := routePrefix(route)
		base := source.base(prefix)
		if source.name != from {
			// Otherwise, new keys could meet old ones.
			stored := old.table.base(prefix)
			for key, row := range scan(stored, stored+beyond, maxBatchPairs, false) {
				rawStore.Put([]byte(base+key[len(stored):]), row)
			}
			clearTable(prefix, from)
		}
		for storeKey, stored := range scan(base, base+beyond, maxBatchPairs, false) {
			row := old.decodeRow(storeKey[len(base):], stored)
			key, value := convert(row.Key, row.Value)
			if rawStore.Has(to.table.storeKey(route, partsOf(&key))) {
				panic(fmt.Sprintf("cannot move row %v of table %s, because table %s already has the key %v; "+
					"give each row its own key", row.Key, from, to.table.name, key))
			}
			to.Put(route, key, value)
		}
		clearTable(prefix, source.name)
	}
}
