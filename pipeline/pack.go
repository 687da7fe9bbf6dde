package pipeline

import (
	"fmt"
	"slices"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

const (
	// MaxEncoded is the maximum size of a plan in bytes of uncompressed CBOR. Every node keeps the plan in memory.
	MaxEncoded = 8 << 20
	// MaxPacked is the maximum size of a compressed plan in bytes. The plan must fit in one Raft log entry, which is
	// limited to 256 KiB.
	MaxPacked = 224 << 10
)

// withHeadroom lowers a size limit by an eighth. Read measures the plan of a sample commit, and real commits may
// have longer names and inputs.
func withHeadroom(limit int) int { return limit - limit/8 }

// Encode encodes a plan deterministically. It omits Warnings: they must not count towards the size limits, and an
// older node stops at a packed plan with an unknown field.
func (p Pipeline) Encode() ([]byte, error) {
	p.Warnings, p.Jobs = nil, slices.Clone(p.Jobs)
	var programs jobspec.Programs
	for i := range p.Jobs {
		p.Jobs[i].Workflow = programs.Share(p.Jobs[i].Workflow)
	}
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

// Pack encodes and compresses a plan. The jobs of a matrix are nearly identical, so they compress well.
func (p Pipeline) Pack() ([]byte, error) {
	data, err := p.Encode()
	if err != nil {
		return nil, err
	}
	return compress(data)
}

// Messages for plans that exceed a size limit.
const (
	encodedTooLarge = "the plan is %d bytes after expanding defaults and matrices; the limit is %d, " +
		"and this job is the largest"
	packedTooLarge = "the compressed plan is %d bytes; the limit is %d, and this job is the largest; " +
		"move long scripts into files in the repository"
)

// checkPlanSize checks a plan against MaxEncoded and MaxPacked. adjust is applied to each limit first.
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

// largestJob returns the job with the largest encoding. It adds up the combinations of a matrix, unless
// singleInstance is set.
func (f *File) largestJob(p Pipeline, singleInstance bool) *jobDecl {
	largest, largestSize, at := f.jobs[0], 0, 0
	for _, decl := range f.jobs {
		sum := 0
		for i := range decl.instances {
			encoded, _ := Pipeline{Jobs: p.Jobs[at+i : at+i+1]}.Encode() // cannot fail: p has been encoded
			if sum += len(encoded); singleInstance {
				sum = len(encoded)
			}
		}
		if at += len(decl.instances); sum > largestSize {
			largest, largestSize = decl, sum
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

// Unpack decodes the output of Pack. It decompresses at most MaxEncoded bytes, whatever the input. If the plan has
// an unknown field, the error wraps a cbor.UnknownFieldError.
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
	var programs jobspec.Programs
	for i := range p.Jobs {
		if err := programs.Restore(p.Jobs[i].Workflow); err != nil {
			return nil, fmt.Errorf("decode plan: %w", err)
		}
	}
	return p, nil
}
