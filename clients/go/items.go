package quorate

// A Cursor is an opaque position in a group's events, which is valid on every node.
// It can be stored, but not parsed or ordered.
type Cursor string

// An Item is an [Event], [Gap] or [Progress] from a watch, or an Event or [Snapshot] from [Group.Follow].
type Item interface{ item() }

// An Event is a message that the plugin emitted. Its position is that of the emitting command.
type Event struct {
	Position
	Topic   string
	Payload []byte
	Cursor  Cursor // resumes after this event, or acknowledges it

	// ID is the same in every delivery, so it suits as an idempotency key. From a node before 0.4.0,
	// only the retained events of an unsharded group have one.
	ID string
	// Key is the routing key of the emitting command. It is nil if the key is not known.
	Key []byte
}

// A Gap means that events may have been skipped, because the group did not retain them.
type Gap struct {
	Count uint64 // a lower bound on the number of skipped events; 0 if unknown
}

// Progress means that all matching events up to Cursor have been delivered. See [WithProgress].
type Progress struct{ Cursor Cursor }

// A Snapshot is the reply to the query of [Group.Follow]. It supersedes all earlier items.
type Snapshot struct {
	Index   uint64 // the last log entry that Payload reflects
	Payload []byte
}

func (Event) item()    {}
func (Gap) item()      {}
func (Progress) item() {}
func (Snapshot) item() {}
