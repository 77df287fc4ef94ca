// A starter node for the Maelstrom workloads echo, unique-ids and broadcast.
// It reads one JSON message per line from stdin, and writes one per line to stdout. Log to stderr.
//
// Broadcast uses a star, so a message needs at most two hops. The first node is the hub.
// State is in memory only. A kill therefore loses messages, and makes `generate` repeat its ids.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sort"
	"sync"
	"time"
)

const (
	resendPeriod = 500 * time.Millisecond
	notSupported = 10
)

// Envelope is an incoming message. Add the fields of new message types to its body.
type Envelope struct {
	Src  string `json:"src"`
	Body struct {
		Type      string          `json:"type"`
		MsgID     *int            `json:"msg_id"`
		InReplyTo *int            `json:"in_reply_to"`
		NodeID    string          `json:"node_id"`
		NodeIDs   []string        `json:"node_ids"`
		Echo      json.RawMessage `json:"echo"`
		Message   int             `json:"message"`
		Messages  []int           `json:"messages"`
	} `json:"body"`
}

// Body is the body of an outgoing message.
type Body map[string]any

type Node struct {
	id         string
	neighbours []string
	lastMsgID  int
	idCount    int
	messages   map[int]bool
	// The messages that each neighbour has yet to acknowledge. True marks those that a tick has seen.
	unacknowledged map[string]map[int]bool
}

func (n *Node) onMessage(envelope Envelope) {
	body := envelope.Body
	// Gossip can reach a restarted node before `init` does. The sender will resend it.
	if n.id == "" && body.Type != "init" {
		return
	}
	switch body.Type {
	case "init":
		n.id = body.NodeID
		n.neighbours = body.NodeIDs[:1]
		if n.id == body.NodeIDs[0] {
			n.neighbours = body.NodeIDs[1:]
		}
		for _, peer := range n.neighbours {
			n.unacknowledged[peer] = map[int]bool{}
		}
		n.reply(envelope, Body{"type": "init_ok"})
	case "echo":
		n.reply(envelope, Body{"type": "echo_ok", "echo": body.Echo})
	case "generate":
		n.idCount++
		n.reply(envelope, Body{"type": "generate_ok", "id": fmt.Sprintf("%s-%d", n.id, n.idCount)})
	case "topology":
		// The suggested topology is only advice, and the star needs fewer hops.
		n.reply(envelope, Body{"type": "topology_ok"})
	case "broadcast":
		n.learn([]int{body.Message}, envelope.Src)
		n.reply(envelope, Body{"type": "broadcast_ok"})
	case "read":
		n.reply(envelope, Body{"type": "read_ok", "messages": sortedKeys(n.messages)})
	case "gossip":
		n.learn(body.Messages, envelope.Src)
		n.reply(envelope, Body{"type": "gossip_ok", "messages": body.Messages})
	case "gossip_ok":
		for _, message := range body.Messages {
			delete(n.unacknowledged[envelope.Src], message)
		}
	default:
		n.reply(envelope, Body{"type": "error", "code": notSupported, "text": "unknown type " + body.Type})
	}
}

// onTick resends only messages that the previous tick saw too. Younger ones may still be in flight.
func (n *Node) onTick() {
	for _, peer := range n.neighbours {
		var overdue []int
		for _, message := range sortedKeys(n.unacknowledged[peer]) {
			if n.unacknowledged[peer][message] {
				overdue = append(overdue, message)
			}
			n.unacknowledged[peer][message] = true
		}
		n.gossip(peer, overdue)
	}
}

// learn stores messages, and passes the new ones to every neighbour but their sender.
func (n *Node) learn(messages []int, sender string) {
	var news []int
	for _, message := range messages {
		if !n.messages[message] {
			n.messages[message] = true
			news = append(news, message)
		}
	}
	for _, peer := range n.neighbours {
		if peer != sender {
			for _, message := range news {
				n.unacknowledged[peer][message] = false
			}
			n.gossip(peer, news)
		}
	}
}

func (n *Node) gossip(peer string, messages []int) {
	if len(messages) > 0 {
		n.lastMsgID++
		n.send(peer, Body{"type": "gossip", "msg_id": n.lastMsgID, "messages": messages})
	}
}

// reply answers only requests. Two nodes that answered replies would trade errors forever.
func (n *Node) reply(request Envelope, body Body) {
	if request.Body.MsgID != nil && request.Body.InReplyTo == nil {
		body["in_reply_to"] = *request.Body.MsgID
		n.send(request.Src, body)
	}
}

func (n *Node) send(dest string, body Body) {
	envelope := map[string]any{"src": n.id, "dest": dest, "body": body}
	if err := json.NewEncoder(os.Stdout).Encode(envelope); err != nil {
		log.Fatal(err)
	}
}

// sortedKeys keeps the output repeatable, because Go iterates over maps in random order.
func sortedKeys(set map[int]bool) []int {
	keys := make([]int, 0, len(set))
	for key := range set {
		keys = append(keys, key)
	}
	sort.Ints(keys)
	return keys
}

func main() {
	node := Node{messages: map[int]bool{}, unacknowledged: map[string]map[int]bool{}}
	var lock sync.Mutex // The timer and the input loop share the node and stdout.
	go func() {
		for range time.Tick(resendPeriod) {
			lock.Lock()
			node.onTick()
			lock.Unlock()
		}
	}()
	for input := json.NewDecoder(os.Stdin); ; {
		var envelope Envelope
		if err := input.Decode(&envelope); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		lock.Lock()
		node.onMessage(envelope)
		lock.Unlock()
	}
}
