package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

type login struct {
	Bootstrap, Authority, Mechanism, User, Password, Token, Value string
	Millis                                                        int64
}

func logIn(topic string, _ []string) error {
	for decoder := json.NewDecoder(os.Stdin); decoder.More(); {
		var next login
		if err := decoder.Decode(&next); err != nil {
			return err
		}
		if err := next.write(topic); err != nil {
			return err
		}
	}
	return nil
}

func (l login) options() ([]kgo.Opt, error) {
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: l.User, Pass: l.Password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: l.User, Pass: l.Password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: l.Token}.AsMechanism(),
	}
	options := []kgo.Opt{kgo.SASL(mechanisms[l.Mechanism])}
	if l.Authority != "" {
		pem, err := os.ReadFile(l.Authority)
		if err != nil {
			return nil, err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		options = append(options, kgo.DialTLSConfig(&tls.Config{RootCAs: roots}))
	}
	return options, nil
}

func (l login) write(topic string) error {
	options, err := l.options()
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(l.Bootstrap))...)
	if err != nil {
		return err
	}
	defer client.Close()
	send := func() error {
		return client.ProduceSync(context.Background(), &kgo.Record{Topic: topic, Value: []byte(l.Value)}).FirstErr()
	}
	err = send()
	for began := time.Now(); err == nil && time.Since(began).Milliseconds() < l.Millis; {
		err = send()
	}
	return err
}
