package agent

import (
	"errors"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// urlSeparator matches a comma between two URLs. Any other comma can be part of a password.
var urlSeparator = lazyregexp.New(`,\s*((?i:amqps?)://)`)

// URLs returns the distinct URLs in b.URL, in order. They include passwords.
func (b Broker) URLs() (urls []string) {
	for text := range strings.FieldsSeq(urlSeparator.ReplaceAllString(b.URL, " $1")) {
		if !slices.Contains(urls, text) {
			urls = append(urls, text)
		}
	}
	return urls
}

// Addresses returns host:port/vhost for each of URLs. They contain no credentials.
func (b Broker) Addresses() (addresses []string) {
	for _, text := range b.URLs() {
		addresses = append(addresses, brokerAddress(text))
	}
	return addresses
}

// split returns a Broker for each URL.
func (b Broker) split() (brokers []Broker) {
	for _, b.URL = range b.URLs() {
		brokers = append(brokers, b)
	}
	return brokers
}

func brokerAddress(text string) string {
	uri, err := parseBrokerURL(text)
	if err != nil {
		return "invalid URL"
	}
	address := net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port))
	if uri.Vhost != "/" {
		address += "/" + url.PathEscape(uri.Vhost)
	}
	return address
}

// errBrokerURL replaces the parser's error, which contains the URL and its password.
var errBrokerURL = errors.New("invalid RabbitMQ URL: want amqp://user:password@host:5672/")

func parseBrokerURL(text string) (amqp.URI, error) {
	uri, err := amqp.ParseURI(text)
	if err != nil || strings.Contains(uri.Host, ",") {
		return amqp.URI{}, errBrokerURL
	}
	// An unescaped "/" in a password can make the password parse as a port and a virtual host, which are shown.
	if u, err := url.Parse(text); err != nil || u.User == nil && strings.Contains(text, "@") {
		return amqp.URI{}, errBrokerURL
	}
	return uri, nil
}
