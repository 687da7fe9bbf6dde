package settings

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/pipeline"
)

const (
	minWebhookSecret = 8
	maxWebhookSecret = 1024
	maxHosts         = 100

	minBackupPassphrase = 12 // snapshot.MinPassphraseLen
	maxBackupPassphrase = 1024
	minBackupInterval   = 10 * time.Second
)

func checkWebhookSecret(value string) error {
	if len(value) < minWebhookSecret || len(value) > maxWebhookSecret {
		return fmt.Errorf("the secret must have %d to %d characters", minWebhookSecret, maxWebhookSecret)
	}
	return nil
}

func checkBackupPassphrase(value string) error {
	if len(value) < minBackupPassphrase || len(value) > maxBackupPassphrase {
		return fmt.Errorf("the passphrase must have %d to %d bytes", minBackupPassphrase, maxBackupPassphrase)
	}
	// JSON replaces invalid bytes with this character, so the user's file would not decrypt the backups.
	if strings.ContainsRune(value, utf8.RuneError) {
		return errors.New("the passphrase must be UTF-8 text; convert the file, or encode random bytes with base64")
	}
	return nil
}

func checkBackupInterval(value string) error {
	if d, _ := positiveDuration(value); d < minBackupInterval {
		return fmt.Errorf("the interval must be at least %s", minBackupInterval)
	}
	return nil
}

// forgeHost matches a host name or a bracketed IPv6 address, with an optional port and path.
var forgeHost = lazyregexp.New(`^([\w]([\w.-]*\w)?|\[[0-9A-Fa-f:.]+\])(:\d{1,5})?(/[\w.~-]+)*$`)

func checkHosts(value string) error {
	hosts := splitList(value)
	if len(hosts) > maxHosts {
		return fmt.Errorf("the list has %d hosts; the limit is %d", len(hosts), maxHosts)
	}
	for _, host := range hosts {
		if !forgeHost.MatchString(host) {
			return fmt.Errorf("invalid host %.80q: use a name without a scheme or a final slash, "+
				"such as git.example.com, git.example.com:3000 or example.com/gitlab", host)
		}
	}
	return nil
}

func checkProtocols(value string) error {
	return checkEntries(value, "protocol", optionValues(protocolOptions))
}

func checkBuildCache(value string) error {
	if value == buildcache.None {
		return nil
	}
	return checkEntries(value, "tool", buildcache.Tools())
}

// checkEntries returns an error if a list has an entry that is not known.
func checkEntries(list, noun string, known []string) error {
	for _, entry := range splitList(list) {
		if !slices.Contains(known, entry) {
			return fmt.Errorf("unknown %s %.40q: use %s", noun, entry, strings.Join(known, ", "))
		}
	}
	return nil
}

func checkCPU(value string) error {
	_, err := pipeline.ParseCPU(value)
	return err
}

func checkMemory(value string) error {
	_, err := pipeline.ParseMemory(value)
	return err
}

func checkVariable(name, value string) error {
	if strings.ContainsRune(value, 0) {
		return errors.New("the value contains a NUL byte, which an environment variable cannot hold")
	}
	return pipeline.CheckVariableName(name)
}

// normalizeCertificates returns the certificates of a PEM file without the text around them.
func normalizeCertificates(value string) (string, error) {
	if strings.Contains(value, "PRIVATE KEY-----") {
		return "", errors.New("the file contains a private key; remove it, because every job can read the bundle")
	}
	rest := textfile.Decode([]byte(value))
	total := bytes.Count(rest, []byte("-----BEGIN"))
	if total == 0 {
		return "", errors.New(`the value has no "-----BEGIN CERTIFICATE-----" line; ` +
			"convert a DER file with `openssl x509 -inform der -in FILE`")
	}
	var out []byte
	for n := 1; n <= total; n++ {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil { // Decode skips malformed blocks
			return "", fmt.Errorf("only %d of %d PEM blocks can be decoded; check that the file is complete", n-1, total)
		}
		if block.Type != "CERTIFICATE" {
			return "", fmt.Errorf("block %d has the type %.40q; only CERTIFICATE is allowed", n, block.Type)
		}
		if _, err := x509.ParseCertificate(block.Bytes); err != nil {
			return "", fmt.Errorf("certificate %d is invalid: %w", n, err)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
	}
	return string(out), nil
}

func checkWorkflowPattern(entry string) error {
	_, err := path.Match(entry, "")
	namesFile := strings.HasSuffix(entry, ".yml") || strings.HasSuffix(entry, ".yaml") || strings.HasSuffix(entry, "*")
	if err != nil || !namesFile || strings.Contains(entry, "/") {
		return fmt.Errorf("invalid pattern %.80q: use a file name without its directory, such as codeql.yml or release-*", entry)
	}
	return nil
}
