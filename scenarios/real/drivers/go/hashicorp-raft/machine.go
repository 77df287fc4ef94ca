// The state machine. It reports its states to Seedbed's monitors (docs/guides/properties.md).

package main

import (
	"encoding/json"
	"hash/crc32"
	"io"
	"log"

	"github.com/hashicorp/raft"
)

const (
	// Under load a follower is always a little behind. So nodes publish their progress in steps of so many entries.
	progressStep = 10
	// A lost answer or a new leader repeats a snapshot, but no run has so many of those in a row.
	repeatsMax = 20
)

type state struct {
	Pairs map[string]string
	// The last applied entry.
	Index uint64
	// The checksum of all applied entries.
	Checksum uint32
}

type machine struct {
	state
	// How many snapshots in a row have brought nothing new.
	repeats int
	// The stores, to explain such repeats.
	logs      raft.LogStore
	snapshots raft.SnapshotStore
}

func newMachine(logs raft.LogStore, snapshots raft.SnapshotStore) *machine {
	empty := &machine{state: state{Pairs: map[string]string{}}, logs: logs, snapshots: snapshots}
	empty.report()
	return empty
}

func (m *machine) report() {
	const applied = `{"seedbed": "applied", "index": %d, "state": %d}`
	const progress = `{"seedbed": "publish", "state": %d}`
	// Seedbed's indices start at 1. That entry names the first members, and leaves the state empty.
	index := m.Index
	if index == 0 {
		index = 1
	}
	log.Printf(applied+"\n"+progress, index, m.Checksum, m.Index-m.Index%progressStep)
}

// Apply takes a client's line.
func (m *machine) Apply(entry *raft.Log) any {
	var request struct{ F, Key, Value string }
	check(json.Unmarshal(entry.Data, &request))
	if request.F == "put" {
		m.Pairs[request.Key] = request.Value
	}
	m.Index = entry.Index
	m.Checksum = crc32.Update(m.Checksum, crc32.IEEETable, entry.Data)
	m.repeats = 0
	m.report()
	if value, exists := m.Pairs[request.Key]; exists {
		return value
	}
	return nil
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) {
	encoded, err := json.Marshal(m.state)
	return snapshot(encoded), err
}

func (m *machine) Restore(source io.ReadCloser) error {
	var restored state
	if err := json.NewDecoder(source).Decode(&restored); err != nil {
		return err
	}
	if restored.Index == m.Index {
		m.repeats++
	} else {
		m.repeats = 0
	}
	if m.repeats >= repeatsMax {
		log.Printf("the same snapshot arrives again and again, and the log %s its last entry", m.compareLog())
	}
	m.state = restored
	m.report()
	return nil
}

// compareLog says how the log relates to the last entry of the newest snapshot.
func (m *machine) compareLog() string {
	all, err := m.snapshots.List()
	check(err)
	var entry raft.Log
	if m.logs.GetLog(all[0].Index, &entry) != nil {
		return "lacks"
	}
	if entry.Term != all[0].Term {
		return "contradicts"
	}
	return "has"
}

type snapshot []byte

func (encoded snapshot) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(encoded)
	return err
}

func (snapshot) Release() {}
