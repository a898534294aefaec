package lines

import (
	"encoding/json"
	"io"
	"os"
	"sort"
	"strconv"
	"sync"
	"time"
)

// The settings of every member.
const (
	HeartbeatInterval = 500 * time.Millisecond
	RecordsMax        = 20
)

// EventPrinter prints a group member's events and tracks its assignment. See members.py.
type EventPrinter struct {
	mutex sync.Mutex
	owned map[int32]bool
}

// MemberArgs is the command line of a member; the instance may be "".
func MemberArgs() (bootstrap, topic, group, instance string) {
	if len(os.Args) > 4 {
		instance = os.Args[4]
	}
	return os.Args[1], os.Args[2], os.Args[3], instance
}

// SessionTimeout returns the session timeout for this instance id, which may be "".
func SessionTimeout(instance string) time.Duration {
	if instance != "" {
		return 30 * time.Second
	}
	return 6 * time.Second
}

// WaitForEnd returns when the standard input ends.
func WaitForEnd() {
	_, _ = io.Copy(io.Discard, os.Stdin)
}

// Assigned reports newly assigned partitions.
func (t *EventPrinter) Assigned(partitions []int32) {
	t.change(partitions, true)
}

// Revoked reports revoked partitions.
func (t *EventPrinter) Revoked(partitions []int32) {
	t.change(partitions, false)
}

func (t *EventPrinter) change(partitions []int32, owned bool) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	if t.owned == nil {
		t.owned = map[int32]bool{}
	}
	for _, partition := range partitions {
		if owned {
			t.owned[partition] = true
		} else {
			delete(t.owned, partition)
		}
	}
	all := []int32{}
	for partition := range t.owned {
		all = append(all, partition)
	}
	sort.Slice(all, func(i, j int) bool { return all[i] < all[j] })
	tell(map[string]any{"event": "assigned", "partitions": all})
}

// Record reports a record whose value is a number.
func (t *EventPrinter) Record(partition int32, offset int64, value []byte) {
	number, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		panic(err)
	}
	t.mutex.Lock()
	defer t.mutex.Unlock()
	tell(map[string]any{"event": "record", "partition": partition, "offset": offset, "value": number})
}

// Committed reports a committed offset.
func (t *EventPrinter) Committed(partition int32, offset int64) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	tell(map[string]any{"event": "committed", "partition": partition, "offset": offset})
}

// Refused reports a failed commit.
func (t *EventPrinter) Refused(err error) {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	tell(map[string]any{"event": "refused", "error": err.Error()})
}

func tell(event map[string]any) {
	if err := json.NewEncoder(os.Stdout).Encode(event); err != nil {
		panic(err)
	}
}
