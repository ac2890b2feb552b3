package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"leasehold/internal/textfile"
	"leasehold/internal/utf8text"
)

// Size limits, in bytes, for the files that users name.
const (
	maxKeyFile = 4 << 10
	maxCAFile  = 1 << 20
	maxResult  = 1 << 20   // the result of a lab or an exercise
	maxRecord  = 256 << 20 // the output of hold
)

// readFile reads a text file of at most limit bytes, and returns it in UTF-8. The file may be a pipe,
// as with <(…).
func readFile(ctx context.Context, name string, limit int64) ([]byte, error) {
	return interruptible(ctx, func() ([]byte, error) {
		f, err := os.Open(name)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		text, err := io.ReadAll(io.LimitReader(textfile.NewReader(f), limit+1))
		if err != nil {
			return nil, err
		}
		if int64(len(text)) > limit {
			return nil, fmt.Errorf("%s is too large: the limit is %d KiB", name, limit>>10)
		}
		return text, nil
	})
}

// readVariable returns the value of an environment variable, which may have been filled from a
// file and then has that file's byte-order mark and line ending.
func readVariable(env func(string) string, name string) (string, error) {
	value, err := utf8text.Value(env(name))
	if err != nil {
		return "", fmt.Errorf("%s %w", name, err)
	}
	return value, nil
}

// readKey returns the API key in a file or, if file is empty, in LEASEHOLD_KEY. It returns an
// empty key only if neither is given. The name of the flag, such as "--key-file", is used in errors.
func readKey(ctx context.Context, flag, file string, env func(string) string) (string, error) {
	if file == "" {
		key, err := readVariable(env, keyVariable)
		if err != nil {
			return "", err
		}
		return key, checkKey(keyVariable, key)
	}
	text, err := readFile(ctx, file, maxKeyFile)
	if err != nil {
		return "", fmt.Errorf("%s: %w", flag, err)
	}
	key := string(bytes.TrimSpace(text))
	if key == "" {
		return "", fmt.Errorf("%s: %s is empty", flag, file)
	}
	return key, checkKey(flag+": "+file, key)
}

// checkKey returns an error if key cannot be an API key. The error does not reveal the key.
func checkKey(source, key string) error {
	const want = `it must contain only the key that "leasehold key" printed`
	if strings.ContainsAny(key, "\r\n") {
		return fmt.Errorf("%s has several lines; %s", source, want)
	}
	for i, r := range key {
		if r <= ' ' || r > '~' || i == 0 && (r == '"' || r == '\'') {
			return fmt.Errorf("%s contains the character %+q; %s", source, r, want)
		}
	}
	return nil
}

// interruptible calls read, but returns early if ctx ends. Opening or reading a file, such as a
// pipe, can block forever.
func interruptible[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		var none T
		return none, context.Cause(ctx)
	}
}
