package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	"golang.org/x/text/unicode/norm"

	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/snapshot"
)

// passphrase reads a passphrase from a file, from the terminal without echo, or from the first line of standard
// input.
type passphrase struct{ file string }

func (p *passphrase) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.file, "passphrase-file", "",
		"read the passphrase from this `file` (default: prompt on a terminal, otherwise the first line of "+
			"standard input)")
}

// phrase is a passphrase in the two forms that a snapshot may be encrypted with.
type phrase struct {
	trimmed  string // without a byte order mark and surrounding whitespace
	verbatim string // as typed, or as stored in the file
}

// readNew reads a new passphrase. On a terminal, it prompts twice and returns the passphrase exactly as typed.
func (p *passphrase) readNew(cmd *cobra.Command) (string, error) {
	first, err := p.read(cmd, "new passphrase: ")
	if err != nil {
		return "", err
	}
	if p.file != "" || terminalInput(cmd) == nil {
		if len(first.trimmed) < snapshot.MinPassphraseLen && !textfile.IsUTF16([]byte(first.verbatim)) {
			return first.verbatim, nil // the whitespace may be what makes it long enough
		}
		return first.trimmed, nil
	}
	again, err := p.read(cmd, "repeat the passphrase: ")
	if err == nil && again != first {
		err = errors.New("the passphrases do not match")
	}
	return first.verbatim, err
}

// open decrypts a snapshot with either form of the passphrase. It also tries composed and decomposed accents, which
// look the same and depend on where the text was typed.
func (p phrase) open(f io.Reader) (header snapshot.Header, state io.ReadCloser, err error) {
	forms := []string{p.trimmed, p.verbatim, norm.NFC.String(p.trimmed), norm.NFD.String(p.trimmed)}
	for i, form := range forms {
		if form == "" || slices.Contains(forms[:i], form) {
			continue
		}
		head := &recorder{}
		header, state, err = snapshot.Open(io.TeeReader(f, head), form)
		head.stopped = true
		if !errors.Is(err, snapshot.ErrPassphrase) {
			break
		}
		f = io.MultiReader(&head.data, f)
	}
	return header, state, err
}

// recorder stores the start of a snapshot for the next attempt, because a pipe cannot be rewound.
type recorder struct {
	data    bytes.Buffer
	stopped bool
}

func (r *recorder) Write(p []byte) (int, error) {
	if r.stopped {
		return len(p), nil
	}
	return r.data.Write(p)
}

func (p *passphrase) read(cmd *cobra.Command, prompt string) (phrase, error) {
	got, err := p.readRaw(cmd, prompt)
	if err == nil && got.verbatim == "" {
		err = errors.New("the passphrase is empty; enter one or use --passphrase-file")
	}
	return got, err
}

func (p *passphrase) readRaw(cmd *cobra.Command, prompt string) (phrase, error) {
	if p.file != "" {
		trimmed, verbatim, err := flags.ReadSharedSecret(p.file)
		if err != nil {
			return phrase{}, fmt.Errorf("--passphrase-file: %w", err)
		}
		return phrase{trimmed, verbatim}, nil
	}
	if f := terminalInput(cmd); f != nil {
		fmt.Fprint(cmd.ErrOrStderr(), prompt)
		typed, err := term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(cmd.ErrOrStderr())
		if err != nil {
			return phrase{}, fmt.Errorf("read passphrase: %w", err)
		}
		return phrase{textfile.Token(typed), string(typed)}, nil
	}
	const maxLen = 4096 // bytes
	in := bufio.NewScanner(cmd.InOrStdin())
	in.Buffer(make([]byte, 0, maxLen), maxLen)
	in.Scan()
	if err := in.Err(); err != nil {
		return phrase{}, fmt.Errorf("read passphrase from standard input: %w", err)
	}
	line := in.Bytes()
	if textfile.IsUTF16(line) && len(line)%2 == 1 {
		line = line[:len(line)-1] // the first byte of a big-endian line feed
	}
	return phrase{textfile.Token(line), strings.TrimRight(in.Text(), "\r")}, nil
}

// terminalInput returns standard input if it is a terminal, and nil otherwise.
func terminalInput(cmd *cobra.Command) *os.File {
	if f, ok := cmd.InOrStdin().(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		return f
	}
	return nil
}
