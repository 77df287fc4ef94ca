// One goroutine owns the values, and runs the jobs that it gets through a channel. An append is two jobs, so another
// write may come between them. The fix makes it one.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
)

var isFixed = os.Args[1] == "fixed"
var jobs = make(chan func(map[string]string))

func own() {
	values := map[string]string{}
	for job := range jobs {
		job(values)
	}
}

func read(key string) string {
	reply := make(chan string)
	jobs <- func(values map[string]string) { reply <- values[key] }
	return <-reply
}

func write(key, value string, appends bool) {
	if appends && isFixed {
		jobs <- func(values map[string]string) { values[key] += value }
		return
	}
	if appends {
		value = read(key) + value
	}
	jobs <- func(values map[string]string) { values[key] = value }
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
	go own()
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(handle)))
}
