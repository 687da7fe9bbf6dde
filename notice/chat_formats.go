package notice

import (
	"cmp"
	"encoding/json"
	"fmt"
	"html"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// encode returns the request body for a chat service.
func (m chatMessage) encode(format fsm.ChatFormat) ([]byte, error) {
	switch format {
	case fsm.FormatSlack:
		return json.Marshal(m.slack())
	case fsm.FormatDiscord:
		return json.Marshal(m.discord())
	case fsm.FormatMatrix:
		return json.Marshal(m.matrix())
	case fsm.FormatTeams:
		return json.Marshal(m.teams())
	}
	return nil, fmt.Errorf("unknown chat format %q", format)
}

var statusIcons = map[fsm.Status]string{
	fsm.Passed: "✅", fsm.Failed: "❌", fsm.Errored: "❌", fsm.Canceled: "🚫", fsm.Skipped: "⏭️",
}

func (m chatMessage) icon() string { return cmp.Or(statusIcons[m.status], "⏳") }

// zeroWidthSpace separates characters that would otherwise form markup.
const zeroWidthSpace = "\u200b"

type slackMessage struct {
	Text        string         `json:"text"` // shown only in notifications
	Markdown    bool           `json:"mrkdwn"`
	UnfurlLinks bool           `json:"unfurl_links"`
	Blocks      []slackSection `json:"blocks"`
}

type slackSection struct {
	Type string    `json:"type"`
	Text slackText `json:"text"`
}

type slackText struct {
	Type  string `json:"type"`
	Text  string `json:"text"`
	Emoji *bool  `json:"emoji,omitempty"` // valid only for plain_text
}

var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slack puts users' text in plain_text sections, in which Slack creates no links or mentions.
func (m chatMessage) slack() slackMessage {
	link := fmt.Sprintf("%s *<%s|%s>*", m.icon(), slackEscaper.Replace(m.url), m.title)
	message := slackMessage{
		Text:   slackEscaper.Replace(m.repo + ": " + m.title),
		Blocks: []slackSection{{"section", slackText{Type: "mrkdwn", Text: link}}},
	}
	for _, text := range append([]string{m.repo + ", " + m.lines[0]}, m.lines[1:]...) {
		plain := slackText{Type: "plain_text", Text: slackEscaper.Replace(text), Emoji: new(false)}
		message.Blocks = append(message.Blocks, slackSection{"section", plain})
	}
	return message
}

type discordMessage struct {
	Embeds          []discordEmbed `json:"embeds"`
	AllowedMentions struct {
		Parse []string `json:"parse"`
	} `json:"allowed_mentions"`
}

type discordEmbed struct {
	Author struct {
		Name string `json:"name"` // not parsed as Markdown
	} `json:"author"`
	Description string `json:"description"`
	Color       int    `json:"color,omitempty"`
}

var discordColors = map[fsm.Status]int{fsm.Passed: 0x1a7f37, fsm.Failed: 0xcf222e, fsm.Errored: 0xcf222e}

// discord puts users' text in a code block, because Discord creates links from URLs everywhere else.
func (m chatMessage) discord() discordMessage {
	code := strings.ReplaceAll(strings.Join(m.lines, "\n"), "`", "`"+zeroWidthSpace)
	embed := discordEmbed{
		Description: fmt.Sprintf("%s **[%s](%s)**\n```\n%s\n```", m.icon(), m.title, m.url, code),
		Color:       discordColors[m.status],
	}
	embed.Author.Name = m.repo
	message := discordMessage{Embeds: []discordEmbed{embed}}
	message.AllowedMentions.Parse = []string{}
	return message
}

type matrixMessage struct {
	Type          string   `json:"msgtype"`
	Body          string   `json:"body"`
	Format        string   `json:"format"`
	FormattedBody string   `json:"formatted_body"`
	Mentions      struct{} `json:"m.mentions"` // if it is absent, @room or a name in Body is a mention
}

// matrix puts users' text in code elements, because clients create links from URLs everywhere else.
func (m chatMessage) matrix() matrixMessage {
	lines := strings.Join(m.lines, "\n")
	return matrixMessage{
		Type: "m.notice", Format: "org.matrix.custom.html",
		Body: fmt.Sprintf("%s %s: %s %s\n%s", m.icon(), m.repo, m.title, m.url, lines),
		FormattedBody: fmt.Sprintf(`%s <code>%s</code> <a href="%s">%s</a><pre><code>%s</code></pre>`,
			m.icon(), html.EscapeString(m.repo), html.EscapeString(m.url), m.title, html.EscapeString(lines)),
	}
}

type teamsMessage struct {
	Type        string            `json:"type"`
	Attachments []teamsAttachment `json:"attachments"`
}

type teamsAttachment struct {
	ContentType string       `json:"contentType"`
	Content     adaptiveCard `json:"content"`
}

type adaptiveCard struct {
	Type    string        `json:"type"`
	Version string        `json:"version"`
	Body    []cardElement `json:"body"`
	Actions []cardAction  `json:"actions"`
}

// cardElement is a RichTextBlock or one of its TextRuns.
type cardElement struct {
	Type    string        `json:"type"`
	Text    string        `json:"text,omitempty"`
	Weight  string        `json:"weight,omitempty"`
	Inlines []cardElement `json:"inlines,omitempty"`
}

type cardAction struct {
	Type  string `json:"type"`
	Title string `json:"title"`
	URL   string `json:"url"`
}

// teams returns an Adaptive Card. Users' text is in TextRuns, which have no Markdown, unlike TextBlocks.
func (m chatMessage) teams() teamsMessage {
	paragraph := func(text, weight string) cardElement {
		text = strings.ReplaceAll(text, "{", "{"+zeroWidthSpace) // a TextRun still evaluates {{DATE(…)}}
		return cardElement{Type: "RichTextBlock", Inlines: []cardElement{{Type: "TextRun", Text: text, Weight: weight}}}
	}
	card := adaptiveCard{
		Type: "AdaptiveCard", Version: "1.2",
		Body:    []cardElement{paragraph(m.icon()+" "+m.repo+": "+m.title, "bolder")},
		Actions: []cardAction{{Type: "Action.OpenUrl", Title: "Open in narwhal", URL: m.url}},
	}
	for _, line := range m.lines {
		card.Body = append(card.Body, paragraph(line, ""))
	}
	return teamsMessage{"message", []teamsAttachment{{"application/vnd.microsoft.card.adaptive", card}}}
}
