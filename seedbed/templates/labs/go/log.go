// The log in memory, and the state machine that it replicates. You need not change this file.
package main

type Entry struct {
	// The term of the leader that created it.
	Term int
	// It is nil in an entry that changes nothing.
	Request *Request
}

// Log counts its entries from 1.
type Log struct {
	// The last entry that a snapshot has replaced. Both are 0 without a snapshot.
	StartIndex, StartTerm int
	// The entries after that one.
	Entries []Entry
}

func (log *Log) LastIndex() int { return log.StartIndex + len(log.Entries) }

func (log *Log) LastTerm() int { return log.TermAt(log.LastIndex()) }

// Get returns an entry that the log holds.
func (log *Log) Get(index int) Entry { return log.Entries[index-log.StartIndex-1] }

// TermAt returns -1 before the start and after the end.
func (log *Log) TermAt(index int) int {
	if index < log.StartIndex || index > log.LastIndex() {
		return -1
	} else if index == log.StartIndex {
		return log.StartTerm
	}
	return log.Get(index).Term
}

// After returns the entries after an index, which lies between the start and the end.
func (log *Log) After(index int) []Entry { return log.Entries[index-log.StartIndex:] }

// Truncate removes the entries after an index, which lies between the start and the end.
func (log *Log) Truncate(index int) { log.Entries = log.Entries[:index-log.StartIndex] }

// StartAfter starts the log after a snapshot's last entry. Later entries stay only if the log holds that entry.
func (log *Log) StartAfter(index, term int) {
	if index < log.StartIndex {
		panic("the start of a log must not move back")
	} else if log.TermAt(index) == term {
		log.Entries = log.After(index)
	} else {
		log.Entries = nil
	}
	log.StartIndex, log.StartTerm = index, term
}

// Service holds the pairs. An assignment does not copy a map.
type Service map[string]string

// Apply carries out a committed request, and returns the result for its client.
func (service Service) Apply(request *Request) *string {
	value, exists := service[request.Key]
	if request.Kind == "put" {
		service[request.Key] = request.Value
	} else if request.Kind == "append" {
		service[request.Key] = value + request.Value
	} else if exists {
		return &value
	}
	return nil
}
