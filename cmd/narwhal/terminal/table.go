package terminal

import (
	"bufio"
	"fmt"
	"io"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Table lines its rows up, and makes those under a heading fit the terminal. It prints
// with Flush.
type Table struct {
	out   Stream
	lines []line
}

// line has cells, or is a text of its own.
type line struct {
	cells []Cell
	head  bool
	text  bool
}

// Cell is a text with a colour.
type Cell struct{ text, code string }

// Marked is a text in the colour of a status.
func Marked(s fsm.Status, text string) Cell { return Cell{Plain(text), StatusColor(s)} }

// Warning is a text that should not be overlooked.
func Warning(text string) Cell { return Cell{Plain(text), Red} }

// NewTable makes one that prints to out.
func NewTable(out Stream) *Table { return &Table{out: out} }

// Row adds a line to what print gives: a table, whose first line of names in capitals is
// its heading. What people wrote is kept from making columns and lines of its own.
func Row(w io.Writer, cells ...any) {
	t, r := w.(*Table), line{head: true}
	for _, value := range cells {
		c, ok := value.(Cell)
		if status, is := value.(fsm.Status); is {
			c, ok = Marked(status, string(status)), true
		}
		if !ok {
			c.text = fmt.Sprint(value)
		}
		if c.text = flat(c.text); c.text == "" {
			c = Cell{"-", Dim}
		}
		name, word := value.(string)
		r.head = r.head && word && name != "" && name == strings.ToUpper(name) && len(cells) > 1
		r.cells = append(r.cells, c)
	}
	if r.head = r.head && (len(t.lines) == 0 || t.lines[len(t.lines)-1].text); r.head {
		for i := range r.cells {
			r.cells[i].code = Bold
		}
	}
	t.lines = append(t.lines, r)
}

// Write adds lines that have no columns. An empty one sets apart what follows.
func (t *Table) Write(p []byte) (int, error) {
	for text := range strings.Lines(string(p)) {
		t.lines = append(t.lines, line{cells: []Cell{{text: Plain(strings.TrimSuffix(text, "\n"))}}, text: true})
	}
	return len(p), nil
}

// flat is a text in one line.
func flat(text string) string {
	return strings.Map(func(c rune) rune {
		if c < ' ' || c >= 0x7f && c < 0xa0 {
			return ' '
		}
		return c
	}, text)
}

// Flush prints the rows. Those between two texts are lined up with each other.
func (t *Table) Flush() error {
	w := bufio.NewWriter(t.out)
	for from := 0; from < len(t.lines); {
		to := from
		for to < len(t.lines) && !t.lines[to].text {
			to++
		}
		t.block(w, t.lines[from:to])
		if to < len(t.lines) {
			_, _ = w.WriteString(t.lines[to].cells[0].text + "\n") // flush says what went wrong
			to++
		}
		from = to
	}
	t.lines = nil
	return w.Flush()
}

const gap = 2 // characters between two columns

// block lines rows up. Under a heading they are cut to fit the terminal; one that is no
// row of that table stands free in its last cell.
func (t *Table) block(w *bufio.Writer, rows []line) {
	wide, columns := widths(rows), 0
	for _, r := range rows {
		if r.head {
			columns = len(r.cells)
		}
	}
	cut := columns > 0 && t.out.Width > 0
	if cut {
		fit(wide, rows, t.out.Width)
	}
	for _, r := range rows {
		room := t.out.Width
		for i, c := range r.cells {
			last := i == len(r.cells)-1
			switch {
			case cut && last && len(r.cells) == columns:
				c.text = shorten(c.text, max(room, narrowest))
			case cut && !last:
				c.text = shorten(c.text, wide[i])
			}
			pad := ""
			if !last {
				pad = strings.Repeat(" ", wide[i]-displayWidth(c.text)+gap)
				room -= wide[i] + gap
			}
			_, _ = w.WriteString(t.out.Paint(c.code, c.text) + pad)
		}
		_ = w.WriteByte('\n')
	}
}

// widths are those of the columns; the last cell of a row needs none.
func widths(rows []line) []int {
	var wide []int
	for _, r := range rows {
		for i, c := range r.cells {
			if i == len(wide) {
				wide = append(wide, 0)
			}
			if i < len(r.cells)-1 {
				wide[i] = max(wide[i], displayWidth(c.text))
			}
		}
	}
	return wide
}

// narrowest is what a column keeps of its width, in characters.
const narrowest = 8

// fit takes from the widest columns what a row has too much.
func fit(wide []int, rows []line, width int) {
	want := append([]int(nil), wide...)
	for _, r := range rows {
		if i := len(r.cells) - 1; i == len(want)-1 {
			want[i] = max(want[i], displayWidth(r.cells[i].text))
		}
	}
	over := gap*(len(want)-1) - width
	for _, n := range want {
		over += n
	}
	for ; over > 0; over-- {
		widest := 0
		for i, n := range want {
			if n > want[widest] {
				widest = i
			}
		}
		if want[widest] <= narrowest {
			break
		}
		want[widest]--
	}
	for i := range wide {
		wide[i] = min(wide[i], want[i])
	}
}
