// Writes go into a buffer, which a goroutine moves into the table. It releases the lock in the middle of the move, so a
// read may find a value in neither. The fix keeps the lock.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"time"
)

var isFixed = os.Args[1] == "fixed"
var lock sync.Mutex
var buffer = map[string]string{}
var table = map[string]string{}

func flush() {
	for range time.Tick(20 * time.Millisecond) {
		lock.Lock()
		batch := buffer
		buffer = map[string]string{}
		if !isFixed {
			lock.Unlock()
			lock.Lock()
		}
		for key, value := range batch {
			table[key] = value
		}
		lock.Unlock()
	}
}

func find(key string) string {
	if value, isBuffered := buffer[key]; isBuffered {
		return value
	}
	return table[key]
}

func read(key string) string {
	lock.Lock()
	defer lock.Unlock()
	return find(key)
}

func write(key, value string, appends bool) {
	lock.Lock()
	defer lock.Unlock()
	if appends {
		value = find(key) + value
	}
	buffer[key] = value
}

func handle(answer http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return
	}
	if request.Method != "GET" {
		write(request.URL.Path, string(body), request.Method == "POST")
	} else if value := read(request.URL.Path); value != "" {
		io.WriteString(answer, value)
	} else {
		answer.WriteHeader(http.StatusNotFound)
	}
}

func main() {
	go flush()
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(handle)))
}
