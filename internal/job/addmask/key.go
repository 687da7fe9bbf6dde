package addmask

import (
	"crypto/ecdh"
	"crypto/hpke"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/fxamacker/cbor/v2"
)

var kem, kdf, aead = hpke.DHKEM(ecdh.X25519()), hpke.HKDFSHA256(), hpke.AES256GCM()

// Key is the node's key for the values of one attempt. With the zero value, the node learns only whether there are any.
type Key struct {
	// Seed is the secret from which the key pair is derived.
	Seed string
	// Unreported is true if the supervisor may add values without telling the node, as that of an older release does.
	Unreported bool
}

// NewKey returns a random key.
func NewKey() Key { return Key{Seed: rand.Text() + rand.Text()} }

func (k Key) private() (hpke.PrivateKey, error) {
	if k.Seed == "" {
		return nil, errors.New("the node has no key")
	}
	return kem.DeriveKeyPair([]byte(k.Seed))
}

// Public returns the key for List.Publish, or nil.
func (k Key) Public() []byte {
	key, err := k.private()
	if err != nil {
		return nil
	}
	return key.PublicKey().Bytes()
}

// Values returns the values of the attempt with the output directory out. known is false if the node lacks some.
func (k Key) Values(out string) (values []string, known bool) {
	list, err := k.read(filepath.Join(out, file))
	if err != nil {
		absent := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
		return nil, absent && !k.Unreported
	}

	size := 0
	for _, value := range list {
		values = append(values, string(value))
		size += len(value)
	}
	if size > MaxSize {
		return nil, false
	}
	return values, true
}

// read decrypts the file. The job can replace it with anything.
func (k Key) read(path string) (list [][]byte, err error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fs.ErrInvalid
	}

	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	encrypted, err := io.ReadAll(io.NewSectionReader(f, 0, 2*MaxSize)) // this fails for a pipe, and does not wait
	if err != nil {
		return nil, err
	}

	key, err := k.private()
	if err != nil {
		return nil, err
	}

	plain, err := hpke.Open(key, kdf, aead, nil, encrypted)
	if err != nil {
		return nil, err
	}

	err = cbor.Unmarshal(plain, &list)
	return list, err
}
