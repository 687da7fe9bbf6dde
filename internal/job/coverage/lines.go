package coverage

// This file encodes fsm.Coverage.Lines. The encoding is stored data, and must not change.
//
// It is a DEFLATE stream. Each file has its name, its origin and the number of its regions. Each region has the distance
// from the previous line and two flags, and then its size unless that is 1. Numbers are varints.

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"io"
)

const (
	flagCovered = 1 << iota
	flagHasSize
	flagBits = iota
)

const (
	maxEncoded = 64 << 10 // bytes; the lines are part of an attempt's result
	maxDecoded = 1 << 20
)

var errDamagedLines = errors.New("the stored lines are damaged")

// encodeLines returns nil if the result would be too large.
func encodeLines(files []*file) *[]byte {
	var data []byte
	for _, f := range files {
		if data = appendFile(data, f); len(data) > maxDecoded {
			return nil
		}
	}

	// The level is valid, and a buffer accepts all writes.
	var out bytes.Buffer
	w, _ := flate.NewWriter(&out, flate.DefaultCompression)
	_, _ = w.Write(data)
	_ = w.Close()
	if out.Len() > maxEncoded {
		return nil
	}
	return new(out.Bytes())
}

func appendFile(data []byte, f *file) []byte {
	data = append(data, f.name[:]...)
	data = append(data, f.origin[:]...)
	data = binary.AppendUvarint(data, uint64(len(f.sort())))

	var previous uint32
	for _, r := range f.regions {
		code := uint64(r.line-previous) << flagBits
		if r.covered {
			code |= flagCovered
		}
		if r.size == 1 {
			data = binary.AppendUvarint(data, code)
		} else {
			data = binary.AppendUvarint(data, code|flagHasSize)
			data = binary.AppendUvarint(data, uint64(r.size))
		}
		previous = r.line
	}
	return data
}

// decodeLines decodes the result of encodeLines, which may come from an untrusted worker.
func decodeLines(encoded []byte) (files []*file, err error) {
	data, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(encoded)), maxDecoded+1))
	if err != nil || len(data) > maxDecoded {
		return nil, errDamagedLines
	}

	for in := bytes.NewBuffer(data); in.Len() > 0; {
		f, err := readFile(in)
		if err != nil {
			return nil, errDamagedLines
		}
		files = append(files, f)
	}
	return files, nil
}

func readFile(in *bytes.Buffer) (*file, error) {
	f := &file{}
	copy(f.name[:], in.Next(len(f.name)))
	copy(f.origin[:], in.Next(len(f.origin)))
	regions, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, err
	}

	var line, block uint32
	for range regions {
		size := uint64(1)
		code, err := binary.ReadUvarint(in)
		if err == nil && code&flagHasSize != 0 {
			size, err = binary.ReadUvarint(in)
		}
		if err != nil {
			return nil, err
		}

		if distance := uint32(code >> flagBits); distance > 0 {
			line += distance
			block = 0
		}
		f.add(region{line: line, block: block, size: uint32(size), covered: code&flagCovered != 0})
		block++
	}
	return f, nil
}
