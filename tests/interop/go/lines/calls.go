package lines

import (
	"bufio"
	"os"
	"sync"
)

// ServeCalls runs each call that the standard input names, and prints its result. See callers.py.
func ServeCalls(calls map[string]func() error) {
	var printing sync.Mutex
	for scanner := bufio.NewScanner(os.Stdin); scanner.Scan(); {
		name := scanner.Text()
		go func() {
			result := map[string]any{"call": name, "error": nil}
			if err := calls[name](); err != nil {
				result["error"] = err.Error()
			}
			printing.Lock()
			defer printing.Unlock()
			tell(result)
		}()
	}
}

// Must returns the value, or ends the program.
func Must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
