package grant

// This file defines the value of the setting "bots".

import (
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const (
	// BotsSetting lists entries of the form LOGIN[=ITEM]. An item is the name of a secret, the host of a registry to
	// push to, or one of the constants below.
	BotsSetting = "bots"
	// Dependabot is a bot even if no setting names it.
	Dependabot = "dependabot[bot]"
)

// The items that are no names. No secret can have a hyphen.
const (
	BotIDTokens   = credential.IDTokenScope
	BotTriggers   = "trigger-builds"
	BotEverything = "*"
)

var (
	botLogin = lazyregexp.New(`^\w[\w.@-]*(\[bot\])?$`)
	botItem  = lazyregexp.New(`^(\w+|[\w-]+[.:][\w.:-]+|\*|` + BotIDTokens + `|` + BotTriggers + `)$`)
)

// CheckBotEntry returns an error if entry is not a valid entry of BotsSetting.
func CheckBotEntry(entry string) error {
	login, item, hasItem := strings.Cut(entry, "=")

	switch {
	case entry == "none":
		return fmt.Errorf("%s is always a bot; to trust it like a person, use %[1]s=%s", Dependabot, BotEverything)
	case strings.EqualFold(login+"[bot]", Dependabot):
		return fmt.Errorf("invalid entry %.80q: the login is %s", entry, Dependabot)
	case !botLogin.MatchString(login):
		return fmt.Errorf("invalid entry %.80q: use LOGIN or LOGIN=SECRET, such as renovate[bot]=NPM_TOKEN", entry)
	case hasItem && !botItem.MatchString(item):
		return fmt.Errorf("invalid entry %.80q: after \"=\", give one secret, the host of a registry, %s, %s or %s",
			entry, BotIDTokens, BotTriggers, BotEverything)
	case strings.EqualFold(item, credential.ForgeTokenName):
		return fmt.Errorf("invalid entry %.80q: every action would get that token; store one for the bot under another name",
			entry)
	}
	return nil
}
