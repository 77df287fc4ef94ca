// An HTTP server with a thread for each connection, for C and C++. The program defines `handle`.
#pragma once
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum Method { GET, PUT, APPEND };
enum { KEYS = 256, TEXT_MAX = 4096 };

static bool is_fixed;
static int listener;

// Writes the value that a GET has read into `answer`. A missing key leaves it empty.
static void handle(enum Method method, int key, const char *body, char *answer);

// Takes one connection, and starts the thread for the next.
static void *serve(void *unused) {
    int connection = accept(listener, NULL, NULL);
    pthread_t next;
    pthread_create(&next, NULL, serve, NULL);
    pthread_detach(next);
    FILE *input = fdopen(connection, "r");
    char line[TEXT_MAX], verb[16], path[128], body[TEXT_MAX];
    while (fgets(line, sizeof line, input) && sscanf(line, "%15s %127s", verb, path) == 2) {
        size_t length = 0;
        while (fgets(line, sizeof line, input) && line[0] != '\r') {
            if (strncasecmp(line, "content-length:", 15) == 0) length = atoi(line + 15);
        }
        if (length >= sizeof body || fread(body, 1, length, input) != length) break;
        body[length] = 0;
        enum Method method = strcmp(verb, "GET") == 0 ? GET : strcmp(verb, "PUT") == 0 ? PUT : APPEND;
        char answer[TEXT_MAX] = "";
        handle(method, (unsigned char)path[strlen(path) - 1], body, answer);
        const char *status = method == GET && !answer[0] ? "404 Not Found" : "200 OK";
        dprintf(connection, "HTTP/1.1 %s\r\nContent-Length: %zu\r\n\r\n%s", status, strlen(answer), answer);
    }
    fclose(input);
    return unused;
}

int main(int count, char **words) {
    is_fixed = count > 1 && strcmp(words[1], "fixed") == 0;
    signal(SIGPIPE, SIG_IGN);
    struct sockaddr_in address;
    memset(&address, 0, sizeof address);
    address.sin_family = AF_INET;
    address.sin_port = htons(8080);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 16)) return 1;
    serve(NULL);
    pthread_exit(NULL);
}
