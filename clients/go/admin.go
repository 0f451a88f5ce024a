package quorate

import (
	"bytes"
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	pb "quorate/client/quoratev1"
)

const (
	uploadChunkBytes = 256 << 10
	uploadTimeout    = 2 * time.Minute
	uploadHedgeAfter = 20 * time.Second // the node compiles the plugin before it responds
)

// Limits holds a group's limits. A nil field selects the default.
// A positive EventRetentionMs enables event retention.
type Limits = pb.GroupLimits

// Sharding describes the initial ranges of a sharded group. Its Partitioning is required.
type Sharding = pb.ShardingOptions

// ShardingPolicy holds the conditions for automatic splits and merges. A nil field selects the default.
type ShardingPolicy = pb.ShardingPolicy

// The partitionings of a sharded group.
const (
	Ordered = pb.Partitioning_PARTITIONING_ORDERED // each range owns an interval of keys
	Hashed  = pb.Partitioning_PARTITIONING_HASHED  // each range owns an interval of key hashes
)

// GroupConfig configures a new group. Only Plugin is required.
type GroupConfig struct {
	Plugin   string // as TENANT/NAME@VERSION
	Replicas uint32 // from 1 to 7; the default is three, or the number of nodes if that is smaller
	Limits   *Limits
	Sharding *Sharding // creates a sharded group; the other fields then apply to each range
}

// UploadPlugin publishes a WebAssembly component as TENANT/NAME@VERSION. Uploading the same bytes
// again succeeds, and different bytes fail with VERSION_TAKEN. If the context has no deadline, the
// timeout is at least two minutes.
func (c *Client) UploadPlugin(ctx context.Context, reference string, component []byte) error {
	digest := sha256.Sum256(component)
	header := &pb.UploadPluginHeader{Reference: reference, SizeBytes: uint64(len(component)), Digest: digest[:]}
	parts := []proto.Message{&pb.UploadPluginRequest{Part: &pb.UploadPluginRequest_Header{Header: header}}}
	for chunk := range slices.Chunk(bytes.Clone(component), uploadChunkBytes) {
		parts = append(parts, &pb.UploadPluginRequest{Part: &pb.UploadPluginRequest_Chunk{Chunk: chunk}})
	}
	upload := c.newCall(nil, deadlineOr(ctx, max(uploadTimeout, c.config.Timeout)))
	upload.hedgeAfter = uploadHedgeAfter
	_, err := invoke[pb.UploadPluginResponse](ctx, upload, pb.Plugins_Upload_FullMethodName, parts...)
	return err
}

// CreateGroup creates the group TENANT/NAME, and waits until it has a leader. It fails with
// NAME_TAKEN if another group has that name, and with an [*UnknownOutcomeError] if the response is lost.
func (c *Client) CreateGroup(ctx context.Context, name string, config GroupConfig) (*Group, error) {
	request := &pb.CreateGroupRequest{
		Name: name, Plugin: config.Plugin, Replicas: config.Replicas, Limits: proto.CloneOf(config.Limits),
		Sharding: proto.CloneOf(config.Sharding),
	}
	deadline := deadlineOr(ctx, c.config.Timeout)
	if config.Sharding != nil {
		// An older node would create an ordinary group instead.
		if _, err := c.listRanges(ctx, name, deadline); err != nil && reasonOf(err) != "GROUP_NOT_FOUND" {
			return nil, err
		}
	}
	create := c.newCall(nil, deadline)
	create.command, create.atMostOnce = true, true
	if _, err := invoke[pb.CreateGroupResponse](ctx, create, pb.Groups_Create_FullMethodName, request); err != nil {
		return nil, err
	}
	return c.Group(name), nil
}
