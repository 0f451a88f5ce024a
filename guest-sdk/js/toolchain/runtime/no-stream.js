// Replaces the interface `snapshot-stream` in a store machine that does not export `resharding`, and so never calls it.

export {};
