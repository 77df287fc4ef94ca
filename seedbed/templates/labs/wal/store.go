// A map in memory, and a log of its changes. LAB.md lists the stages.
package main

type Store struct {
	pairs map[string]string
	// Stage log: add the open file.
}

func Open() (*Store, error) {
	// Stage log: open a file in the working folder, and apply its records in order.
	// Stage sync: sync the file. Open the folder "." and sync it too, which makes the name durable.
	//     A power loss can leave a last record that is short or holds zeros. Cut it off the file.
	// Stage damage: do the same with a record that has a wrong checksum.
	// Stage errors: let every error of the disk end the process. Never retry a failed sync.
	return &Store{pairs: map[string]string{}}, nil
}

// Get returns nil for a missing key.
func (store *Store) Get(key string) (*string, error) {
	return nil, todo("stage memory: return the key's value")
}

// Write sets a key, or deletes it if value is nil. The client gets its answer when this returns.
func (store *Store) Write(key string, value *string) error {
	// Stage log: first append a record with the change.
	// Stage sync: sync the file.
	// Stage damage: give the record a length and a checksum, from hash/crc32.
	// Stage checkpoint: call checkpoint when the log has grown by 32 KiB.
	return todo("stage memory: change the map")
}

// checkpoint replaces the log by a new file with one record for each pair. A power loss must leave one of the two whole.
func (store *Store) checkpoint() error {
	return todo("stage checkpoint: write and sync a temporary file, rename it, and sync the folder")
}
