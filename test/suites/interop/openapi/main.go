// Calls each operation with the client that OpenAPI Generator makes for Go. Arguments: URL TOPIC.
package main

import (
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"

	api "example/client"
)

func must[Result any](result Result, _ *http.Response, err error) Result {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func show(records ...api.StoredRecord) (shown [][]any) {
	for _, record := range records {
		shown = append(shown, []any{record.Offset, record.TimestampMs, record.Value})
	}
	return shown
}

func main() {
	config := api.NewConfiguration()
	config.Servers = api.ServerConfigurations{{URL: os.Args[1]}}
	client, topic, ctx := api.NewAPIClient(config).DefaultAPI, os.Args[2], context.Background()
	seen := map[string]any{}

	order := api.RecordToAppend{Value: map[string]any{"id": 17}, Headers: []api.HeaderToAppend{{Name: "empty"}}}
	order.SetCreatedMs(1_800_000_000_000)
	deletion := api.RecordToAppend{}
	deletion.SetIsNull(true)
	batch := api.AppendBody{Records: []api.RecordToAppend{order, deletion}}
	first := must(client.AppendRecords(ctx, topic).Format(api.JSON).AppendBody(batch).Execute()).Records[0].Offset
	seen["appendRecords"] = first
	seen["appendValues"] = must(client.AppendValues(ctx, topic).Body(os.Stdin).KeepHeaders("Idempotency-Key").IdempotencyKey("k").Execute()).Offset
	list := must(client.ReadRecords(ctx, topic).Accept("application/json").From(first).Format(api.JSON).Execute())
	seen["readRecords"] = []any{show(list.Records...), list.NextOffset}
	seen["readRecord"] = show(must(client.ReadRecord(ctx, topic, first).Format(api.JSON).Execute()).Record)
	for _, each := range must(client.ListTopics(ctx).Execute()).Topics {
		if each.Name == topic {
			seen["listTopics"] = each.Partitions[0].EndOffset
		}
	}

	single := api.AppendBody{Record: &api.RecordToAppend{Value: topic}}
	offset := *must(client.AppendToDefault(ctx).Format(api.TEXT).AppendBody(single).Execute()).Offset
	seen["appendToDefault"] = offset
	seen["readDefaultRecord"] = show(must(client.ReadDefaultRecord(ctx, offset).Format(api.TEXT).Execute()).Record)
	seen["readDefaultRecords"] = show(must(client.ReadDefaultRecords(ctx).Accept("application/json").From(offset).Format(api.TEXT).Execute()).Records...)
	seen["getOpenApi"] = must(client.GetOpenApi(ctx).Execute())["openapi"]

	_, _, err := client.ReadRecord(ctx, "absent", 0).Execute()
	seen["failure"] = err.(*api.GenericOpenAPIError).Model().(api.Failure).Error.Reason
	must(0, nil, json.NewEncoder(os.Stdout).Encode(seen))
}
