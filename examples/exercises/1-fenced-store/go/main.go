// Command store is the fenced store of exercise 1. Your work goes into store.go; this file handles
// HTTP, and you do not need to change it.
//
//	go run . 127.0.0.1:9000 /tmp/store
package main

import (
	"errors"
	"io"
	"io/fs"
	"log"
	"net/http"
	"os"
	"regexp"
	"strconv"
)

// ErrStale is the error with which Store.Put rejects a write. It becomes the status 412.
var ErrStale = errors.New("the token is stale")

const maxValue = 1 << 20

var validName = regexp.MustCompile(`^[a-z0-9-]{1,64}$`)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: store ADDRESS DIRECTORY")
	}
	address, dir := os.Args[1], os.Args[2]
	if err := os.MkdirAll(dir, 0o700); err != nil {
		log.Fatal(err)
	}
	disk := Disk{dir}
	if err := disk.discardUnfinishedSaves(); err != nil {
		log.Fatal(err)
	}
	store := NewStore(disk)

	// The server calls these handlers concurrently, each request on its own goroutine.
	http.HandleFunc("PUT /files/{name}", func(w http.ResponseWriter, r *http.Request) {
		name := r.PathValue("name")
		value, bodyErr := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
		token, tokenErr := strconv.ParseUint(r.Header.Get("Fencing-Token"), 10, 64)
		if !validName.MatchString(name) || bodyErr != nil || tokenErr != nil {
			http.Error(w, "invalid name, body or Fencing-Token", http.StatusBadRequest)
		} else if err := store.Put(name, token, value); err != nil {
			fail(w, err)
		} else {
			w.WriteHeader(http.StatusNoContent)
		}
	})
	http.HandleFunc("GET /files/{name}", func(w http.ResponseWriter, r *http.Request) {
		if name := r.PathValue("name"); !validName.MatchString(name) {
			http.Error(w, "invalid name", http.StatusBadRequest)
		} else if value, err := store.Get(name); err != nil {
			fail(w, err)
		} else {
			w.Header().Set("Content-Type", "application/octet-stream")
			_, _ = w.Write(value) // the client may have disconnected
		}
	})
	log.Fatal(http.ListenAndServe(address, nil))
}

func fail(w http.ResponseWriter, err error) {
	switch {
	case errors.Is(err, ErrStale):
		http.Error(w, err.Error(), http.StatusPreconditionFailed)
	case errors.Is(err, fs.ErrNotExist):
		http.Error(w, "no such file", http.StatusNotFound)
	default:
		log.Print(err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}
