package joblog

import (
	"iter"
	"slices"
)

// maxOpenLines limits how many unfinished lines Join buffers. A job can write any record to its own log.
const maxOpenLines = 64

// Join merges each partial record with the records that continue it, and yields the line when it ends. Lines that
// are still unfinished when the records end or fail come last, with Partial set.
//
// Resuming at a yielded line's Offset never repeats text. However, if another step had an unfinished line at that
// offset, the start of that line is skipped. Resuming at the last Offset skips nothing.
func Join(records iter.Seq2[Line, error]) iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		var j joiner
		for record, err := range records {
			switch {
			case err != nil:
				_ = j.flush(yield) && yield(Line{}, err)
				return
			case !j.add(record, yield):
				return
			}
		}
		j.flush(yield)
	}
}

type joiner struct {
	open   []openLine
	offset int64 // after the last record
}

// openLine is an unfinished line: its first record, and the text of all its records.
type openLine struct {
	first Line
	text  []byte
}

func (j *joiner) add(record Line, yield func(Line, error) bool) bool {
	j.offset = record.Offset
	i := slices.IndexFunc(j.open, func(o openLine) bool { return o.first.Step == record.Step })
	if i < 0 {
		if !record.Partial || len(j.open) == maxOpenLines {
			return yield(record, nil)
		}
		i, j.open = len(j.open), append(j.open, openLine{first: record})
	}
	o := &j.open[i]
	o.text = append(o.text, record.Text...)
	if record.Partial && len(o.text) <= MaxLine {
		return true
	}
	record.Time, record.Text = o.first.Time, sanitize(o.text)
	j.open = slices.Delete(j.open, i, i+1)
	return yield(record, nil)
}

func (j *joiner) flush(yield func(Line, error) bool) bool {
	for _, o := range j.open {
		o.first.Text, o.first.Offset = string(o.text), j.offset
		if !yield(o.first, nil) {
			return false
		}
	}
	return true
}
