package pipeline

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Limits on the values that one job passes on. They are stored in the replicated state.
const (
	MaxOutputs     = 100
	MaxOutputBytes = 32 << 10 // names and values together
	MaxSummary     = 32 << 10 // bytes of Markdown
	MaxGenerated   = 64 << 10 // bytes of a generated file, after PackGenerated

	maxOutputName = 100
)

// CheckOutputName returns an error if name cannot be the name of an output.
func CheckOutputName(name string) error {
	invalid := func(c rune) bool { return c >= utf8.RuneSelf || !inSet(byte(c), "a0_.-") }
	if name == "" || len(name) > maxOutputName || strings.ContainsFunc(name, invalid) {
		return fmt.Errorf("invalid output name; use up to %d letters, digits and _ . -", maxOutputName)
	}
	return nil
}

// CheckOutputs returns an error if a job's outputs are invalid or exceed a limit.
func CheckOutputs(outputs map[string]string) error {
	const advice = "pass large data as artifacts"
	if len(outputs) > MaxOutputs {
		return fmt.Errorf("the job has %d outputs, and the limit is %d; %s", len(outputs), MaxOutputs, advice)
	}
	if size := OutputBytes(outputs); size > MaxOutputBytes {
		return fmt.Errorf("the job's outputs have %d bytes, and the limit is %d KiB; %s", size, MaxOutputBytes>>10, advice)
	}
	for _, name := range slices.Sorted(maps.Keys(outputs)) {
		if err := CheckOutputName(name); err != nil {
			return err
		}
		if value := outputs[name]; !utf8.ValidString(value) || strings.ContainsRune(value, 0) {
			return fmt.Errorf("output %s is not text; encode binary data with base64", name)
		}
	}
	return nil
}

// OutputBytes returns the total size of the names and values.
func OutputBytes(outputs map[string]string) (size int) {
	for name, value := range outputs {
		size += len(name) + len(value)
	}
	return size
}

// PackGenerated compresses a generated pipeline file. It uses DEFLATE, whose encoder fits in the smallest container.
func PackGenerated(data []byte) ([]byte, error) {
	if len(data) > MaxSize {
		return nil, fmt.Errorf("the file is larger than %d MiB", MaxSize>>20)
	}
	var packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.DefaultCompression)
	if err != nil {
		return nil, fmt.Errorf("compress the file: %w", err)
	}
	_, err = w.Write(data)
	if err = errors.Join(err, w.Close()); err != nil {
		return nil, fmt.Errorf("compress the file: %w", err)
	}
	if packed.Len() > MaxGenerated {
		return nil, fmt.Errorf("the file has %d bytes when compressed, and the limit is %d KiB; "+
			"move long scripts into files in the repository", packed.Len(), MaxGenerated>>10)
	}
	return packed.Bytes(), nil
}

// UnpackGenerated reverses PackGenerated. It stops after MaxSize+1 bytes, a size that Read rejects.
func UnpackGenerated(packed []byte) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), MaxSize+1))
	if err != nil {
		return nil, fmt.Errorf("decompress the generated file: %w", err)
	}
	return data, nil
}
