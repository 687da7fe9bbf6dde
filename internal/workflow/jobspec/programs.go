package jobspec

import (
	"errors"
	"strconv"
	"strings"
)

// Programs stores each Program of a sequence of jobs once. Its first job has "+" and the text, and the later ones
// have the program's number. The zero value is ready for Share or for Restore.
type Programs struct {
	numbers map[string]int
	texts   []string
}

// Share returns the next Spec of the sequence as it is to be encoded. s may be nil, and is not modified.
func (p *Programs) Share(s *Spec) *Spec {
	if s == nil || s.Program == "" {
		return s
	}
	n, ok := p.numbers[s.Program]
	if !ok {
		if p.numbers == nil {
			p.numbers = make(map[string]int)
		}
		p.numbers[s.Program] = len(p.numbers)
	}
	shared := *s
	shared.Program = "+" + s.Program
	if ok {
		shared.Program = strconv.Itoa(n)
	}
	return &shared
}

// Restore reverses Share in place, for the next decoded Spec of the sequence. Equal programs then share their memory.
func (p *Programs) Restore(s *Spec) error {
	if s == nil || s.Program == "" {
		return nil
	}
	if text, isFirst := strings.CutPrefix(s.Program, "+"); isFirst {
		s.Program, p.texts = text, append(p.texts, text)
		return nil
	}
	n, err := strconv.Atoi(s.Program)
	if err != nil || n < 0 || n >= len(p.texts) {
		return errors.New("a job refers to a program that no earlier job has")
	}
	s.Program = p.texts[n]
	return nil
}
