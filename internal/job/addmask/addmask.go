// Package addmask holds the values that the steps of a job mask with ::add-mask::. The supervisor masks them in the log,
// and passes them to the node, which masks test reports and the output of services.
//
// Invariant: the file for the node exists from the first value on. It is empty until the steps have ended, and then has
// the values, encrypted. So the node has all values, or knows that it lacks some.
//
// Start reading at List.Add. Key is the node's side.
package addmask

import (
	"crypto/hpke"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/joblog/mask"
)

// MaxSize limits the total bytes of a job's values. Each needs about 500 bytes of memory, or more among symbols.
const MaxSize = 128 << 10

// file is in the attempt's output directory.
const file = "masks"

// List is the supervisor's list of values. It is safe for concurrent use.
type List struct {
	Mask *mask.Set // not nil
	Out  string    // the attempt's output directory

	mu     sync.Mutex
	values map[string]bool
	size   int
}

// Add masks a value for the rest of the job.
func (l *List) Add(value string) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	switch {
	case l.values[value]:
		return nil
	case l.size+len(value) > MaxSize:
		return fmt.Errorf("the job masks more than %d KiB; keep large secrets in files", MaxSize>>10)
	case l.values == nil:
		l.values = make(map[string]bool)
		_ = l.write(nil) // Publish tries again, and reports a failure
	}

	l.values[value] = true
	l.size += len(value)
	l.Mask.Add(value)
	return nil
}

// Values returns the values so far. They are bytes, because they may not be valid UTF-8.
func (l *List) Values() (values [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for _, value := range slices.Sorted(maps.Keys(l.values)) {
		values = append(values, []byte(value))
	}
	return values
}

// Publish passes the values to the node, once no step can add one. publicKey is from Key.Public.
func (l *List) Publish(publicKey []byte) error {
	values := l.Values()
	if len(values) == 0 || len(publicKey) == 0 {
		return nil
	}

	key, err := kem.NewPublicKey(publicKey)
	if err != nil {
		return err
	}

	plain, err := cbor.Marshal(values)
	if err != nil {
		return err
	}

	encrypted, err := hpke.Seal(key, kdf, aead, nil, plain)
	if err != nil {
		return err
	}
	return l.write(encrypted)
}

// write need not be atomic, because the node cannot decrypt a partial file.
func (l *List) write(data []byte) error {
	return os.WriteFile(filepath.Join(l.Out, file), data, 0o644)
}
