// Package radix gives typed access to the trees of go-immutable-radix, whose documentation describes the methods.
//
// It exists to keep builds short. Go compiles every instance of a generic type again in each package that can reach
// it, and about forty packages reach fsm.State. All trees therefore share one instance of the library's types, and
// only these wrappers are compiled for each type of value.
//
// Invariant: a Tree[T] holds only values of type T. A Node is the same pointer as the value that it wraps, so equal
// roots still mean that a tree is unchanged.
package radix

import (
	"sync"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

type (
	tree            = iradix.Tree[any]
	txn             = iradix.Txn[any]
	node            = iradix.Node[any]
	iterator        = iradix.Iterator[any]
	reverseIterator = iradix.ReverseIterator[any]
)

// Tree is an immutable map, ordered by key.
type Tree[T any] tree

// New returns an empty tree.
func New[T any]() *Tree[T] { return (*Tree[T])(iradix.New[any]()) }

func (t *Tree[T]) Len() int                 { return (*tree)(t).Len() }
func (t *Tree[T]) Root() *Node[T]           { return (*Node[T])((*tree)(t).Root()) }
func (t *Tree[T]) Txn() Txn[T]              { return Txn[T]{base: (*tree)(t)} }
func (t *Tree[T]) Get(key []byte) (T, bool) { return typed[T]((*tree)(t).Get(key)) }

// Insert returns a tree that also has the value, and the value that it replaced.
func (t *Tree[T]) Insert(key []byte, v T) (*Tree[T], T, bool) {
	tx := t.Txn()
	old, replaced := tx.Insert(key, v)
	return tx.CommitOnly(), old, replaced
}

// Delete returns a tree without the key, and the key's value.
func (t *Tree[T]) Delete(key []byte) (*Tree[T], T, bool) {
	tx := t.Txn()
	old, found := tx.Delete(key)
	return tx.CommitOnly(), old, found
}

// Txn collects changes to a tree. It allocates nothing until the first change, because a log entry opens a Txn for
// every tree of the state, and changes few of them. It must not be copied.
type Txn[T any] struct {
	_       [0]sync.Mutex // makes go vet report a copy
	base    *tree
	changes *txn // nil until the first change
}

func (t *Txn[T]) Get(key []byte) (T, bool)         { return t.Root().Get(key) }
func (t *Txn[T]) Insert(key []byte, v T) (T, bool) { return typed[T](t.writable().Insert(key, v)) }
func (t *Txn[T]) Delete(key []byte) (T, bool)      { return typed[T](t.writable().Delete(key)) }

func (t *Txn[T]) Root() *Node[T] {
	if t.changes == nil {
		return (*Node[T])(t.base.Root())
	}
	return (*Node[T])(t.changes.Root())
}

func (t *Txn[T]) CommitOnly() *Tree[T] {
	if t.changes == nil {
		return (*Tree[T])(t.base)
	}
	return (*Tree[T])(t.changes.CommitOnly())
}

func (t *Txn[T]) writable() *txn {
	if t.changes == nil {
		t.changes = t.base.Txn()
	}
	return t.changes
}

// Node is the root of a Tree or a Txn.
type Node[T any] node

func (n *Node[T]) Get(key []byte) (T, bool)   { return typed[T]((*node)(n).Get(key)) }
func (n *Node[T]) Minimum() ([]byte, T, bool) { return typedEntry[T]((*node)(n).Minimum()) }
func (n *Node[T]) Iterator() *Iterator[T]     { return (*Iterator[T])((*node)(n).Iterator()) }

func (n *Node[T]) ReverseIterator() *ReverseIterator[T] {
	return (*ReverseIterator[T])((*node)(n).ReverseIterator())
}

// Iterator returns entries in ascending order.
type Iterator[T any] iterator

func (i *Iterator[T]) SeekPrefix(prefix []byte)  { (*iterator)(i).SeekPrefix(prefix) }
func (i *Iterator[T]) SeekLowerBound(key []byte) { (*iterator)(i).SeekLowerBound(key) }
func (i *Iterator[T]) Next() ([]byte, T, bool)   { return typedEntry[T]((*iterator)(i).Next()) }

// ReverseIterator returns entries in descending order.
type ReverseIterator[T any] reverseIterator

func (i *ReverseIterator[T]) SeekPrefix(prefix []byte) { (*reverseIterator)(i).SeekPrefix(prefix) }

func (i *ReverseIterator[T]) SeekReverseLowerBound(key []byte) {
	(*reverseIterator)(i).SeekReverseLowerBound(key)
}

func (i *ReverseIterator[T]) Previous() ([]byte, T, bool) {
	return typedEntry[T]((*reverseIterator)(i).Previous())
}

func typed[T any](stored any, found bool) (T, bool) {
	value, _ := stored.(T) // stored is nil if nothing was found
	return value, found
}

func typedEntry[T any](key []byte, stored any, found bool) ([]byte, T, bool) {
	value, _ := stored.(T)
	return key, value, found
}
