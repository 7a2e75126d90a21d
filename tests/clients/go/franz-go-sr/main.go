// A program on franz-go's client of the schema registry. That has no serializers; formats.go adds the usual libraries.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla.tests/clients/lines"
)

type registry struct{ URL, Authority, User, Password string }

type request struct {
	Command, Topic, Schema string
	Registry               registry
	Format                 sr.SchemaType
	Reference              struct{ Name, Schema string }
	InHeader               bool
	Record                 json.RawMessage
	Value, Header          []byte
}

type response map[string]any

var framing sr.ConfluentHeader

func main() {
	if err := serve(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func serve() error {
	commands := map[string]func(request) (response, error){
		"write": write, "read": read, "versions": versions, "compile": descriptors,
	}
	for decoder := json.NewDecoder(os.Stdin); decoder.More(); {
		var next request
		if err := decoder.Decode(&next); err != nil {
			return err
		}
		result, err := commands[next.Command](next)
		if rejected, ok := errors.AsType[*sr.ResponseError](err); ok {
			result = response{"status": rejected.StatusCode, "message": rejected.Message}
		} else if err != nil {
			return err
		}
		if err := lines.Print(result); err != nil {
			return err
		}
	}
	return nil
}

func (r registry) connect(options ...sr.ClientOpt) (*sr.Client, error) {
	options = append(options, sr.URLs(r.URL))
	if r.Authority != "" {
		pem, err := os.ReadFile(r.Authority)
		if err != nil {
			return nil, err
		}
		roots := x509.NewCertPool()
		roots.AppendCertsFromPEM(pem)
		options = append(options, sr.DialTLSConfig(&tls.Config{RootCAs: roots}), sr.BasicAuth(r.User, r.Password))
	}
	return sr.NewClient(options...)
}

// Only a client that says so gets the newer fields, of which the GUID is one.
func acceptUnknownFields(request *http.Request) error {
	request.Header.Set("Confluent-Accept-Unknown-Properties", "true")
	return nil
}

func register(r request) (sr.SubjectSchema, error) {
	var options []sr.ClientOpt
	if r.InHeader {
		options = append(options, sr.PreReq(acceptUnknownFields))
	}
	client, err := r.Registry.connect(options...)
	if err != nil {
		return sr.SubjectSchema{}, err
	}
	ctx, name := context.Background(), r.Reference.Name
	imported, err := client.CreateSchema(ctx, name, sr.Schema{Schema: r.Reference.Schema, Type: r.Format})
	if err != nil {
		return sr.SubjectSchema{}, err
	}
	references := []sr.SchemaReference{{Name: name, Subject: name, Version: imported.Version}}
	return client.CreateSchema(ctx, r.Topic+"-value", sr.Schema{Schema: r.Schema, Type: r.Format, References: references})
}

func write(r request) (response, error) {
	registered, err := register(r)
	if err != nil {
		return nil, err
	}
	index, payload, err := r.sources().encode(r.Record)
	if err != nil {
		return nil, err
	}
	if r.InHeader {
		header, err := framing.AppendEncodeGUID(nil, registered.GUID, index)
		return response{"value": payload, "header": header}, err
	}
	prefix, err := framing.AppendEncode(nil, registered.ID, index)
	return response{"value": append(prefix, payload...), "header": nil}, err
}

func read(r request) (response, error) {
	framed := append(r.Header, r.Value...)
	id, guid, rest, err := framing.DecodeIDOrGUID(framed)
	if err != nil {
		return nil, err
	}
	writer, err := fetch(r.Registry, id, guid)
	if err != nil {
		return nil, err
	}
	record, err := writer.decode(rest)
	return response{"record": record}, err
}

func versions(r request) (response, error) {
	client, err := r.Registry.connect()
	if err != nil {
		return nil, err
	}
	found, err := client.SubjectVersions(context.Background(), r.Topic+"-value")
	return response{"versions": found}, err
}

// fetch returns the texts that the registry has for a schema and its references.
func fetch(from registry, id int, guid string) (sources, error) {
	client, err := from.connect()
	if err != nil {
		return sources{}, err
	}
	ctx := context.Background()
	var found sr.SubjectSchema
	if guid != "" {
		found, err = client.SchemaByGUID(ctx, guid)
	} else {
		found.Schema, err = client.SchemaByID(ctx, id)
	}
	if err != nil {
		return sources{}, err
	}
	imports := map[string]string{}
	for _, reference := range found.References {
		imported, err := client.SchemaByVersion(ctx, reference.Subject, reference.Version)
		if err != nil {
			return sources{}, err
		}
		imports[reference.Name] = imported.Schema.Schema
	}
	return sources{found.Type, found.Schema.Schema, imports}, nil
}

func (r request) sources() sources {
	return sources{r.Format, r.Schema, map[string]string{r.Reference.Name: r.Reference.Schema}}
}
