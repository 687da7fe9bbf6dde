package packstore

import (
	"errors"
	"time"
)

// poolSize limits the memory for compression. Only a read that has waited for too long exceeds it.
const poolSize = 4

var errBusy = errors.New("other requests have taken too long")

// pool lends values, which it creates on demand.
type pool[T any] struct {
	free   chan *T // nil stands for a value that does not exist yet
	create func() (*T, error)
}

func newPool[T any](create func() (*T, error)) *pool[T] {
	p := &pool[T]{free: make(chan *T, poolSize), create: create}
	for range poolSize {
		p.free <- nil
	}
	return p
}

func (p *pool[T]) get() (value *T, err error) {
	select {
	case value = <-p.free:
	case <-time.After(patience):
		return nil, errBusy
	}
	if value == nil {
		if value, err = p.create(); err != nil {
			p.free <- nil
		}
	}
	return value, err
}

func (p *pool[T]) put(value *T) { p.free <- value }

// close releases the values that are not in use.
func (p *pool[T]) close(release func(*T)) {
	for range len(p.free) {
		if value := <-p.free; value != nil {
			release(value)
		}
	}
}
