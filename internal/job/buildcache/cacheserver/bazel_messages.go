package cacheserver

import (
	"errors"

	"google.golang.org/protobuf/encoding/protowire"
)

// The numbers of the fields that refer to blobs, in the messages of Bazel's remote execution API, version 2.
const (
	resultFiles, resultDirectories, resultStdout, resultStderr = 2, 3, 6, 8 // ActionResult
	fileDigest                                                 = 2          // OutputFile and FileNode
	directoryTree                                              = 3          // OutputDirectory
	treeRoot, treeChildren                                     = 1, 2       // Tree
	directoryFiles                                             = 1          // Directory
	digestHash, digestSize                                     = 1, 2       // Digest
)

// digest identifies a blob.
type digest struct {
	hash string
	size int64
}

// parseActionResult returns the blobs that an action result refers to. Each of the trees refers to further blobs.
func parseActionResult(result []byte) (blobs, trees []digest, err error) {
	blobs, err = findDigests(result,
		fieldPath{resultFiles, fileDigest}, fieldPath{resultStdout}, fieldPath{resultStderr})
	if err != nil {
		return nil, nil, err
	}
	trees, err = findDigests(result, fieldPath{resultDirectories, directoryTree})
	return blobs, trees, err
}

// parseTree returns the files of a directory and of its subdirectories.
func parseTree(tree []byte) ([]digest, error) {
	return findDigests(tree,
		fieldPath{treeRoot, directoryFiles, fileDigest}, fieldPath{treeChildren, directoryFiles, fileDigest})
}

// fieldPath selects nested fields by their numbers.
type fieldPath []protowire.Number

// findDigests returns the digests at the paths in a message.
func findDigests(message []byte, paths ...fieldPath) (digests []digest, err error) {
	for _, path := range paths {
		if len(path) == 0 {
			d, err := parseDigest(message)
			return []digest{d}, err
		}
		err = eachField(message, func(f field) error {
			if f.number != path[0] {
				return nil
			}
			found, err := findDigests(f.bytes, path[1:])
			digests = append(digests, found...)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return digests, nil
}

func parseDigest(message []byte) (d digest, err error) {
	err = eachField(message, func(f field) error {
		switch f.number {
		case digestHash:
			d.hash = string(f.bytes)
		case digestSize:
			d.size = int64(f.varint)
		}
		return nil
	})
	if err == nil && d.size != 0 && !isKey(d.hash) {
		err = errors.New("invalid digest")
	}
	return d, err
}

// field is a field of a protocol buffer. It has the value that matches its wire type.
type field struct {
	number protowire.Number
	bytes  []byte
	varint uint64
}

func eachField(message []byte, visit func(field) error) error {
	for len(message) > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return protowire.ParseError(n)
		}
		f, value := field{number: number}, message[n:]
		switch kind {
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(value)
		case protowire.VarintType:
			f.varint, n = protowire.ConsumeVarint(value)
		default:
			n = protowire.ConsumeFieldValue(number, kind, value)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := visit(f); err != nil {
			return err
		}
		message = value[n:]
	}
	return nil
}
