// The flow of README.md on go-redis.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

func main() {
	ctx, stream := context.Background(), os.Args[3]
	client := redis.NewClient(must(redis.ParseURL(os.Args[1] + "?protocol=" + os.Args[2])))
	defer client.Close()

	read := func(block time.Duration) (ids []string) {
		arguments := redis.XReadGroupArgs{Group: "mail", Consumer: "first", Streams: []string{stream, ">"}, Count: 10, Block: block}
		streams, err := client.XReadGroup(ctx, &arguments).Result()
		if errors.Is(err, redis.Nil) {
			fmt.Println("nothing")
			return nil
		}
		for _, entry := range must(streams, err)[0].Messages {
			fmt.Println("read", entry.ID, entry.Values["user"])
			ids = append(ids, entry.ID)
		}
		return ids
	}
	entry := func(user string) *redis.XAddArgs {
		return &redis.XAddArgs{Stream: stream, Values: []string{"user", user}}
	}
	addAndCount := func(name string, pipeline redis.Pipeliner, user string) {
		id, length := pipeline.XAdd(ctx, entry(user)), pipeline.XLen(ctx, stream)
		must(pipeline.Exec(ctx))
		fmt.Println(name, id.Val(), length.Val())
	}

	switch hello := must(client.Do(ctx, "HELLO").Result()).(type) {
	case map[any]any:
		fmt.Println("protocol", hello["proto"])
	case []any:
		fmt.Println("protocol", hello[slices.Index(hello, "proto")+1])
	}
	must(client.XGroupCreateMkStream(ctx, stream, "mail", "0").Result())
	if err := client.XGroupCreate(ctx, stream, "mail", "0").Err(); err != nil {
		fmt.Println("again", strings.Fields(err.Error())[0])
	}
	read(20 * time.Millisecond)
	read(50 * time.Second)

	fmt.Println("added", must(client.XAdd(ctx, entry("bob")).Result()))
	addAndCount("pipeline", client.Pipeline(), "cy")
	addAndCount("multi", client.TxPipeline(), "di")
	fmt.Println("acknowledged", must(client.XAck(ctx, stream, "mail", read(50*time.Second)...).Result()))
	summary := must(client.XPending(ctx, stream, "mail").Result())
	fmt.Println("pending", summary.Count, summary.Lower)

	claimed, _, err := client.XAutoClaim(ctx, &redis.XAutoClaimArgs{Stream: stream, Group: "mail", Consumer: "second", Start: "0-0"}).Result()
	for _, entry := range must(claimed, err) {
		fmt.Println("claimed", entry.ID, entry.Values["user"])
	}
	all := redis.XPendingExtArgs{Stream: stream, Group: "mail", Start: "-", End: "+", Count: 10}
	for _, entry := range must(client.XPendingExt(ctx, &all).Result()) {
		fmt.Println("held", entry.ID, entry.Consumer, entry.RetryCount)
	}
	for _, group := range must(client.XInfoGroups(ctx, stream).Result()) {
		fmt.Println("group", group.Name, group.LastDeliveredID, group.Lag)
	}
	info := must(client.XInfoStream(ctx, stream).Result())
	fmt.Println("stream", info.Length, info.LastGeneratedID)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
