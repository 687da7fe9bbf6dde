// Package bundle handles the git bundles that `narwhal push` uploads. It creates them from a developer's checkout
// (create.go, pack.go), reads their headers (header.go), and stores them on a node in a blob.Store (store.go).
// A bundle can omit the objects of earlier bundles, which are its bases (base.go).
//
// Invariants:
//
//   - A bundle's name is the SHA-256 of its bytes, and the store never returns a bundle whose bytes do not match its
//     name.
//   - A bundle is added to the store atomically.
//   - Creating a bundle does not modify the checkout's index, objects or refs.
//
// Start reading at Store and Create.
package bundle
