// A Raft node for Maelstrom's lin-kv workload. Section numbers refer to the extended Raft paper.
//
// Every operation goes through the log, including reads. One goroutine owns the state.
// State is in memory only, so the node is correct under partitions and pauses, but not under kills.
// The network may drop, delay and reorder messages. It must not duplicate a forwarded request.
//
// The argument --stale-reads plants one bug: a leader answers reads from its applied state.
// A deposed leader then returns old values.
package main

import (
	cryptorand "crypto/rand"
	"encoding/binary"
	"encoding/json"
	"io"
	"log"
	"math/rand"
	"os"
	"sort"
	"time"
)

const (
	electionTimeoutMin = 300 * time.Millisecond
	electionTimeoutMax = 600 * time.Millisecond
	heartbeatPeriod    = 100 * time.Millisecond
	batchEntriesMax    = 64
)

// All of these error codes are definite: they promise that the request never takes effect.
const (
	notSupported           = 10
	temporarilyUnavailable = 11
	keyDoesNotExist        = 20
	preconditionFailed     = 22
)

type Role int

const (
	follower Role = iota
	candidate
	leader
)

// Operation holds the fields of a client's message.
type Operation struct {
	Type  string `json:"type"`
	MsgID *int   `json:"msg_id"`
	Key   int    `json:"key"`
	Value int    `json:"value"`
	From  int    `json:"from"`
	To    int    `json:"to"`
}

// Request is an operation with its return path. Nodes therefore need no table of open requests.
type Request struct {
	Operation
	Client  string `json:"client"`
	Gateway string `json:"gateway"` // The node that the client asked.
}

type Entry struct {
	Term     int      `json:"term"`
	Proposer string   `json:"proposer"` // Only this node answers, so a request gets at most one answer.
	Request  *Request `json:"request"`  // Nil in a no-op.
}

// Envelope is an incoming message. Its body has the fields of all message types.
type Envelope struct {
	Src  string `json:"src"`
	Body struct {
		Operation
		InReplyTo *int            `json:"in_reply_to"`
		NodeID    string          `json:"node_id"`
		NodeIDs   []string        `json:"node_ids"`
		Term      int             `json:"term"`
		Index     int             `json:"index"`
		LogTerm   int             `json:"log_term"` // The term of the sender's entry at Index.
		Entries   []Entry         `json:"entries"`
		Commit    int             `json:"commit"`
		Success   bool            `json:"success"`
		Request   Request         `json:"request"`
		Client    string          `json:"client"`
		Answer    json.RawMessage `json:"answer"`
	} `json:"body"`
}

// Body is the body of an outgoing message.
type Body map[string]any

type Node struct {
	id         string
	peers      []string
	staleReads bool
	timer      *time.Timer // The heartbeat timer on a leader, and the election timer on other nodes.

	role     Role
	term     int
	votedFor string
	leaderID string // Empty until this term's leader is known.
	votes    map[string]bool

	log    []Entry // Index 0 is a sentinel, so every entry has a predecessor.
	commit int     // Entries are applied as they commit, so this is also the applied index.
	next   map[string]int
	match  map[string]int
	store  map[int]int
}

func (n *Node) onMessage(envelope Envelope) {
	sender, body := envelope.Src, envelope.Body
	// A peer's election can start before this node gets `init`.
	if n.id == "" && body.Type != "init" {
		return
	}
	if body.Term > n.term {
		n.enterTerm(body.Term)
	}
	switch body.Type {
	case "init":
		n.id = body.NodeID
		for _, id := range body.NodeIDs {
			if id != n.id {
				n.peers = append(n.peers, id)
			}
		}
		n.resetElectionTimer()
		n.send(sender, Body{"type": "init_ok", "in_reply_to": body.MsgID})
	case "read", "write", "cas":
		n.onRequest(Request{body.Operation, sender, n.id})
	case "forward":
		n.onRequest(body.Request)
	case "relay":
		n.send(body.Client, body.Answer)
	case "request_vote":
		// Only a candidate with an up-to-date log is sure to hold all committed entries (§5.4.1).
		lastTerm := n.log[n.lastIndex()].Term
		upToDate := body.LogTerm > lastTerm || (body.LogTerm == lastTerm && body.Index >= n.lastIndex())
		granted := body.Term == n.term && upToDate && (n.votedFor == "" || n.votedFor == sender)
		if granted {
			n.votedFor = sender
			n.resetElectionTimer()
		}
		n.send(sender, Body{"type": "vote", "term": n.term, "success": granted})
	case "vote":
		if n.role == candidate && body.Term == n.term && body.Success {
			n.countVote(sender)
		}
	case "append_entries":
		index, success := n.commit, false
		if body.Term == n.term {
			n.role, n.leaderID = follower, sender
			n.resetElectionTimer()
			index, success = n.accept(body.Index, body.LogTerm, body.Entries, body.Commit)
		}
		n.send(sender, Body{"type": "append_result", "term": n.term, "index": index, "success": success})
	case "append_result":
		if n.role == leader && body.Term == n.term {
			n.onAppendResult(sender, body.Index, body.Success)
		}
	default:
		if body.MsgID != nil && body.InReplyTo == nil {
			n.answer(Request{body.Operation, sender, n.id}, failure(notSupported, "unknown type "+body.Type))
		}
	}
}

func (n *Node) onRequest(request Request) {
	switch {
	case n.role == leader && n.staleReads && request.Type == "read":
		// This is the planted bug: another leader may have committed newer writes.
		n.answer(request, n.apply(request.Operation))
	case n.role == leader:
		// A lost entry gets no error: another node may hold a copy and commit it (§5.4.2).
		n.propose(&request)
	case n.leaderID != "" && request.Gateway == n.id:
		n.send(n.leaderID, Body{"type": "forward", "request": request})
	default:
		// The request is in no log and nobody resends it, so a definite error is safe.
		n.answer(request, failure(temporarilyUnavailable, "not the leader"))
	}
}

func (n *Node) onTimer() {
	if n.role == leader {
		n.resetTimer(heartbeatPeriod)
		n.replicateToAll()
		return
	}
	n.enterTerm(n.term + 1)
	n.role, n.votedFor, n.votes = candidate, n.id, map[string]bool{}
	n.resetElectionTimer()
	lastTerm := n.log[n.lastIndex()].Term
	body := Body{"type": "request_vote", "term": n.term, "index": n.lastIndex(), "log_term": lastTerm}
	for _, peer := range n.peers {
		n.send(peer, body)
	}
	n.countVote(n.id)
}

func (n *Node) enterTerm(term int) {
	// Other roles keep their timer, so a candidate that cannot win does not delay one that can.
	if n.role == leader {
		n.resetElectionTimer()
	}
	n.role, n.term, n.votedFor, n.leaderID = follower, term, "", ""
}

func (n *Node) countVote(voter string) {
	n.votes[voter] = true
	if len(n.votes) < n.quorum() {
		return
	}
	n.role, n.leaderID = leader, n.id
	n.next, n.match = map[string]int{}, map[string]int{}
	for _, peer := range n.peers {
		n.next[peer] = len(n.log)
	}
	n.resetTimer(heartbeatPeriod)
	// Entries of earlier terms commit only together with an entry of this term (§8).
	n.propose(nil)
}

func (n *Node) propose(request *Request) {
	n.log = append(n.log, Entry{n.term, n.id, request})
	n.replicateToAll()
	// A single node gets no results, so it must commit here.
	n.commitQuorum()
}

func (n *Node) replicateToAll() {
	for _, peer := range n.peers {
		n.replicate(peer)
	}
}

// replicate assumes that its batch arrives. After a loss, the peer rejects the next batch or heartbeat.
func (n *Node) replicate(peer string) {
	previous := n.next[peer] - 1
	entries := n.log[previous+1 : min(previous+1+batchEntriesMax, len(n.log))]
	n.next[peer] += len(entries)
	n.send(peer, Body{
		"type": "append_entries", "term": n.term, "index": previous, "log_term": n.log[previous].Term,
		"entries": entries, "commit": n.commit,
	})
}

// accept appends a leader's entries (§5.3). It returns the index after which the leader should continue.
func (n *Node) accept(previous, previousTerm int, entries []Entry, commit int) (int, bool) {
	if previous > n.lastIndex() {
		return n.lastIndex(), false
	}
	if n.log[previous].Term != previousTerm {
		// Committed entries match every later leader's log, so one retry is enough.
		return n.commit, false
	}
	index := previous
	for _, entry := range entries {
		index++
		// Truncate only at a conflict: a delayed batch must not remove newer entries.
		if index > n.lastIndex() || n.log[index].Term != entry.Term {
			n.log = append(n.log[:index], entry)
		}
	}
	// Entries after this batch may still differ from the leader's.
	n.commitUpTo(min(commit, index))
	return index, true
}

func (n *Node) onAppendResult(peer string, index int, success bool) {
	if success {
		// Results can arrive out of order.
		n.match[peer] = max(n.match[peer], index)
		n.commitQuorum()
	} else {
		n.next[peer] = min(n.next[peer], index+1)
	}
	n.next[peer] = max(n.next[peer], n.match[peer]+1)
	if n.next[peer] <= n.lastIndex() {
		n.replicate(peer)
	}
}

func (n *Node) commitQuorum() {
	indexes := []int{n.lastIndex()}
	for _, peer := range n.peers {
		indexes = append(indexes, n.match[peer])
	}
	sort.Ints(indexes)
	// A leader may only commit entries of its own term by counting copies (§5.4.2).
	if index := indexes[len(indexes)-n.quorum()]; n.log[index].Term == n.term {
		n.commitUpTo(index)
	}
}

func (n *Node) commitUpTo(index int) {
	for n.commit < index {
		n.commit++
		if entry := n.log[n.commit]; entry.Request != nil {
			result := n.apply(entry.Request.Operation)
			if entry.Proposer == n.id {
				n.answer(*entry.Request, result)
			}
		}
	}
}

func (n *Node) apply(operation Operation) Body {
	value, exists := n.store[operation.Key]
	switch {
	case operation.Type == "write":
		n.store[operation.Key] = operation.Value
		return Body{"type": "write_ok"}
	case !exists:
		return failure(keyDoesNotExist, "the key does not exist")
	case operation.Type == "read":
		return Body{"type": "read_ok", "value": value}
	case value != operation.From:
		return failure(preconditionFailed, "the key has another value")
	default:
		n.store[operation.Key] = operation.To
		return Body{"type": "cas_ok"}
	}
}

func (n *Node) answer(request Request, body Body) {
	body["in_reply_to"] = request.MsgID
	if request.Gateway == n.id {
		n.send(request.Client, body)
	} else {
		n.send(request.Gateway, Body{"type": "relay", "client": request.Client, "answer": body})
	}
}

func (n *Node) send(dest string, body any) {
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"src": n.id, "dest": dest, "body": body}))
}

func (n *Node) resetElectionTimer() {
	jitter := rand.Int63n(int64(electionTimeoutMax - electionTimeoutMin))
	n.resetTimer(electionTimeoutMin + time.Duration(jitter))
}

// resetTimer makes a new timer, because the old one's channel may already hold a tick.
func (n *Node) resetTimer(delay time.Duration) {
	if n.timer != nil {
		n.timer.Stop()
	}
	n.timer = time.NewTimer(delay)
}

func (n *Node) lastIndex() int { return len(n.log) - 1 }

func (n *Node) quorum() int { return (len(n.peers)+1)/2 + 1 }

func failure(code int, text string) Body { return Body{"type": "error", "code": code, "text": text} }

func min(a, b int) int {
	if a < b {
		return a
	}
	return b
}

func max(a, b int) int {
	if a > b {
		return a
	}
	return b
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func readInput(inbox chan<- Envelope) {
	for input := json.NewDecoder(os.Stdin); ; {
		var envelope Envelope
		err := input.Decode(&envelope)
		if err == io.EOF {
			close(inbox)
			return
		}
		check(err)
		inbox <- envelope
	}
}

func main() {
	// Go 1.19 gives every process the same seed, which would make all election timeouts equal.
	var seed int64
	check(binary.Read(cryptorand.Reader, binary.LittleEndian, &seed))
	rand.Seed(seed)

	node := Node{log: []Entry{{}}, store: map[int]int{}}
	for _, argument := range os.Args[1:] {
		if argument != "--stale-reads" {
			log.Fatal("usage: raft [--stale-reads]")
		}
		node.staleReads = true
	}
	inbox := make(chan Envelope)
	go readInput(inbox)
	for {
		var timeout <-chan time.Time // Nil until `init`, so it blocks.
		if node.timer != nil {
			timeout = node.timer.C
		}
		select {
		case envelope, open := <-inbox:
			if !open {
				return
			}
			node.onMessage(envelope)
		case <-timeout:
			node.onTimer()
		}
	}
}
