package quorate

import (
	"context"
	"time"

	pb "quorate/client/quoratev1"
)

// A Consumer is a named position in a group's retained events. The group keeps every event that a
// consumer has not acknowledged. Read them with [FromConsumer].
type Consumer struct {
	Name          string
	Cursor        Cursor // events up to here are acknowledged
	PendingEvents uint64
	PendingBytes  uint64
	OldestPending time.Time // zero if no event is pending
}

// ConsumerConfig configures a new consumer.
type ConsumerConfig struct {
	// FromOldest starts with the oldest retained event, instead of after the newest.
	FromOldest bool
}

// CreateConsumer creates a consumer, or leaves an existing one unchanged. The group must retain
// events. After a retry, created can be false although this call created the consumer.
func (g *Group) CreateConsumer(ctx context.Context, name string, config ConsumerConfig) (created bool, err error) {
	response, err := invoke[pb.CreateConsumerResponse](ctx, g.newCall(ctx), pb.Consumers_Create_FullMethodName,
		&pb.CreateConsumerRequest{Group: g.name, Name: name, FromOldest: config.FromOldest})
	return response.GetCreated(), err
}

// Consumers returns the group's consumers, sorted by name.
func (g *Group) Consumers(ctx context.Context) ([]Consumer, error) {
	response, err := invoke[pb.ListConsumersResponse](ctx, g.newCall(ctx), pb.Consumers_List_FullMethodName,
		&pb.ListConsumersRequest{Group: g.name})
	var consumers []Consumer
	for _, c := range response.GetConsumers() {
		consumer := Consumer{Name: c.Name, Cursor: Cursor(c.Cursor), PendingEvents: c.PendingEvents, PendingBytes: c.PendingBytes}
		if c.OldestPendingMs != nil {
			consumer.OldestPending = time.UnixMilli(int64(*c.OldestPendingMs))
		}
		consumers = append(consumers, consumer)
	}
	return consumers, err
}

// Acknowledge marks all events up to and including a cursor as processed by a consumer.
// A cursor before the consumer's position has no effect.
func (g *Group) Acknowledge(ctx context.Context, consumer string, cursor Cursor) error {
	_, err := invoke[pb.AcknowledgeResponse](ctx, g.newCall(ctx), pb.Consumers_Acknowledge_FullMethodName,
		&pb.AcknowledgeRequest{Group: g.name, Name: consumer, Cursor: string(cursor)})
	return err
}

// DeleteConsumer deletes a consumer, if it exists. After a retry, deleted can be false although
// this call deleted the consumer.
func (g *Group) DeleteConsumer(ctx context.Context, name string) (deleted bool, err error) {
	response, err := invoke[pb.DeleteConsumerResponse](ctx, g.newCall(ctx), pb.Consumers_Delete_FullMethodName,
		&pb.DeleteConsumerRequest{Group: g.name, Name: name})
	return response.GetDeleted(), err
}
