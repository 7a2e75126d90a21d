package main

import (
	"context"
	"encoding/json"
	"maps"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

// sources are the text of a schema, and those of its references by name.
type sources struct {
	format  sr.SchemaType
	text    string
	imports map[string]string
}

// user is a record in Avro.
type user struct {
	ID      int32 `avro:"id" json:"id"`
	Address struct {
		City string `avro:"city" json:"city"`
	} `avro:"address" json:"address"`
	Labels map[string]string `avro:"labels" json:"labels"`
	Plan   string            `avro:"plan" json:"plan,omitempty"`
}

// encode returns the message indexes and the payload. For Protobuf it uses the last message.
func (s sources) encode(record json.RawMessage) ([]int, []byte, error) {
	switch s.format {
	case sr.TypeAvro:
		schema, err := s.avro()
		if err != nil {
			return nil, nil, err
		}
		var value user
		if err := json.Unmarshal(record, &value); err != nil {
			return nil, nil, err
		}
		payload, err := avro.Marshal(schema, value)
		return nil, payload, err
	case sr.TypeProtobuf:
		file, err := s.protobuf()
		if err != nil {
			return nil, nil, err
		}
		last := file.Messages().Len() - 1
		message := dynamicpb.NewMessage(file.Messages().Get(last))
		if err := protojson.Unmarshal(record, message); err != nil {
			return nil, nil, err
		}
		payload, err := proto.Marshal(message)
		return []int{last}, payload, err
	default:
		return nil, record, nil
	}
}

// decode takes the bytes after the id or the GUID.
func (s sources) decode(rest []byte) (json.RawMessage, error) {
	switch s.format {
	case sr.TypeAvro:
		schema, err := s.avro()
		if err != nil {
			return nil, err
		}
		var value user
		if err := avro.Unmarshal(schema, rest, &value); err != nil {
			return nil, err
		}
		return json.Marshal(value)
	case sr.TypeProtobuf:
		file, err := s.protobuf()
		if err != nil {
			return nil, err
		}
		index, payload, err := framing.DecodeIndex(rest, 1)
		if err != nil {
			return nil, err
		}
		message := dynamicpb.NewMessage(file.Messages().Get(index[0]))
		if err := proto.Unmarshal(payload, message); err != nil {
			return nil, err
		}
		return protojson.Marshal(message)
	default:
		return rest, nil
	}
}

func (s sources) avro() (avro.Schema, error) {
	var names avro.SchemaCache
	for _, text := range s.imports {
		if _, err := avro.ParseWithCache(text, "", &names); err != nil {
			return nil, err
		}
	}
	return avro.ParseWithCache(s.text, "", &names)
}

func (s sources) protobuf() (protoreflect.FileDescriptor, error) {
	texts := map[string]string{"user.proto": s.text}
	maps.Copy(texts, s.imports)
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(texts)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(resolver)}
	files, err := compiler.Compile(context.Background(), "user.proto")
	if err != nil {
		return nil, err
	}
	return files[0], nil
}

// descriptors stands in for protoc, for the programs in other languages.
func descriptors(r request) (response, error) {
	file, err := r.sources().protobuf()
	if err != nil {
		return nil, err
	}
	var set descriptorpb.FileDescriptorSet
	for i := range file.Imports().Len() {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(file.Imports().Get(i).FileDescriptor))
	}
	set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
	encoded, err := proto.Marshal(&set)
	return response{"descriptors": encoded}, err
}
