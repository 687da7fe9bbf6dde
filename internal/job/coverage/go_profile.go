package coverage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/tools/cover"
)

const (
	goHeader = "mode:"
	// goBatch is how many bytes are parsed at a time. With -coverpkg, a profile repeats every block for each tested
	// package, and package cover would keep all the repetitions in memory.
	goBatch = 256 << 10
	// maxStatements limits a block, so that the totals cannot overflow.
	maxStatements = 1 << 20
)

// addGoProfile reads the output of `go test -coverprofile`, or several of them in one file.
func (r *Reports) addGoProfile(in io.Reader) error {
	var batch bytes.Buffer
	var batchErr error
	err := eachLine(in, func(line string) error {
		if !strings.HasPrefix(line, goHeader) {
			batch.WriteString(line + "\n")
		}
		if batch.Len() > goBatch {
			batchErr = r.addGoBlocks(&batch)
		}
		return batchErr
	})
	switch {
	case batchErr != nil: // it quotes its line, which need not be the last one
		return batchErr
	case err != nil:
		return err
	}
	return r.addGoBlocks(&batch)
}

func (r *Reports) addGoBlocks(blocks io.Reader) error {
	files, err := cover.ParseProfilesFromReader(io.MultiReader(strings.NewReader(goHeader+" set\n"), blocks))
	if err != nil {
		return fmt.Errorf("%w; give each run of go test its own -coverprofile", err)
	}
	for _, f := range files {
		if err := r.addGoFile(f); err != nil {
			return err
		}
	}
	return nil
}

func (r *Reports) addGoFile(f *cover.Profile) error {
	r.startFile(f.FileName)
	r.current.fromProfile = true

	for _, b := range f.Blocks {
		if b.NumStmt > maxStatements {
			return errors.New("a block has too many statements: the profile is damaged")
		}

		// In generated code, blocks can differ only in their ends.
		block := uint32(b.StartCol)<<16 | uint32(uint8(b.EndLine))<<8 | uint32(uint8(b.EndCol))
		r.current.add(region{line: uint32(b.StartLine), block: block, size: uint32(b.NumStmt), covered: b.Count > 0})
	}
	return r.endFile()
}
