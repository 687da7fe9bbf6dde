package pipeline

import (
	"fmt"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"
)

const (
	// MaxWritten is the most bytes that a plan may have as CBOR, with matrices and
	// the top's defaults written out: every node keeps it in memory.
	MaxEncoded = 8 << 20
	// MaxPacked is the most bytes that it may have packed: it travels as one entry
	// of the replicated log, which takes 256 KiB.
	MaxPacked = 224 << 10
)

// room is what Read keeps of both for commits: it measures the plan of an example,
// and names and inputs of real ones may be longer.
func withHeadroom(most int) int { return most - most/8 }

// Written encodes a plan deterministically. It omits Warnings: they must not count towards the size limits, and an
// older node stops at a packed plan with an unknown field.
func (p Pipeline) Encode() ([]byte, error) {
	p.Warnings = nil
	mode, err := cbor.CoreDetEncOptions().EncMode()
	if err != nil {
		return nil, fmt.Errorf("set up cbor: %w", err)
	}
	data, err := mode.Marshal(p)
	if err != nil {
		return nil, fmt.Errorf("encode plan: %w", err)
	}
	return data, nil
}

// Pack compresses a plan: the jobs of a matrix are all but the same.
func (p Pipeline) Pack() ([]byte, error) {
	data, err := p.Encode()
	if err != nil {
		return nil, err
	}
	return compress(data)
}

// Plans that Read or Plan refuse by their size alone.
const (
	encodedTooLarge = "with the top's defaults and matrices written out the jobs have %d bytes, this one most of them: at most %d are allowed"
	packedTooLarge  = "packed for the cluster's log the jobs have %d bytes, and this one is the largest: at most %d are allowed; " +
		"keep what is long in files of the repository, and run these"
)

// measured sees that a plan stays within the limits: most is what becomes of each.
func (r *reader) checkPlanSize(f *File, p Pipeline, adjust func(int) int) {
	encoded, err := p.Encode()
	size := len(encoded)
	message, limit := encodedTooLarge, adjust(MaxEncoded)
	if err == nil && size <= limit && size > adjust(MaxPacked) {
		var packed []byte
		packed, err = compress(encoded)
		size, message, limit = len(packed), packedTooLarge, adjust(MaxPacked)
	}
	switch {
	case err != nil:
		r.errorf(f.jobs[0].entry.at, "%v", err)
	case size > limit:
		r.errorf(f.largestJob(p, message == packedTooLarge).entry.at, message, size, limit)
	}
}

// heaviest is the job with the most bytes: with all that its matrix makes, or of one.
func (f *File) largestJob(p Pipeline, inst bool) *jobDecl {
	largest, largestSize, at := f.jobs[0], 0, 0
	for _, b := range f.jobs {
		sum := 0
		for i := range b.instances {
			encoded, _ := Pipeline{Jobs: p.Jobs[at+i : at+i+1]}.Encode() // which p was too
			if sum += len(encoded); inst {
				sum = len(encoded)
			}
		}
		if at += len(b.instances); sum > largestSize {
			largest, largestSize = b, sum
		}
	}
	return largest
}

func compress(data []byte) ([]byte, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	if err != nil {
		return nil, fmt.Errorf("set up zstd: %w", err)
	}
	return enc.EncodeAll(data, nil), nil
}

// Unpack reads what Pack made. It takes no more than MaxWritten, whatever the bytes
// are, and knows every field, or fails with a cbor.UnknownFieldError.
func Unpack(packed []byte) (*Pipeline, error) {
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(MaxEncoded))
	if err != nil {
		return nil, fmt.Errorf("set up zstd: %w", err)
	}
	defer dec.Close()
	data, err := dec.DecodeAll(packed, nil)
	if err != nil {
		return nil, fmt.Errorf("unpack plan: %w", err)
	}
	mode, err := cbor.DecOptions{ExtraReturnErrors: cbor.ExtraDecErrorUnknownField, DupMapKey: cbor.DupMapKeyEnforcedAPF}.DecMode()
	if err != nil {
		return nil, fmt.Errorf("set up cbor: %w", err)
	}
	p := new(Pipeline)
	if err := mode.Unmarshal(data, p); err != nil {
		return nil, fmt.Errorf("decode plan: %w", err)
	}
	return p, nil
}
