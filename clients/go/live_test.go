package quorate_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	quorate "quorate/client"
	"quorate/client/internal/generated/probe"
	pb "quorate/client/quoratev1"
	"quorate/client/typed"
)

type step func(grpc.ServerStream) error

// scripted returns a group on a node that serves each call with the next step, and then implements nothing.
func scripted(t *testing.T, steps ...step) *quorate.Group {
	var calls atomic.Int64
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if call := int(calls.Add(1)); call <= len(steps) {
			return steps[call-1](stream)
		}
		return status.Error(codes.Unimplemented, "")
	}))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	return connect(t, quorate.Config{Addresses: []string{listener.Addr().String()}, DisableBatch: true})
}

// endWith sends the outcomes as answers, and then an error.
func endWith(reason string, metadata map[string]string, outcomes ...*pb.Outcome) step {
	return func(stream grpc.ServerStream) error {
		for i, outcome := range outcomes {
			outcome.Fuel = uint64(i)
			_ = stream.SendMsg(&pb.LiveQueryResponse{Answer: &pb.QueryResponse{Outcome: outcome}})
			_ = stream.SendMsg(&pb.LiveQueryResponse{})
		}
		s, _ := status.New(codes.Aborted, "").WithDetails(&errdetails.ErrorInfo{Domain: "quorate", Reason: reason, Metadata: metadata})
		return s.Err()
	}
}

func replyOf(text string) *pb.Outcome {
	return &pb.Outcome{Result: &pb.Outcome_Reply{Reply: []byte(text)}}
}

var refuseUser = endWith("PERMISSION_DENIED", map[string]string{"jwt": "user"})

func TestLiveYieldsEachAnswerOnceAcrossStreams(t *testing.T) {
	forbidden := &pb.Outcome{Result: &pb.Outcome_Rejection{Rejection: []byte(`{"code":"FORBIDDEN","message":""}`)}}
	group := scripted(t,
		refuseUser,
		endWith("TOKEN_INVALID", nil, replyOf(`"1"`), forbidden, replyOf(`"2"`)),
		endWith("QUOTA_EXCEEDED", nil),
		endWith("TOKEN_MISSING", nil),
		endWith("TOKEN_INVALID", nil, replyOf(`"2"`)),
		endWith("WRONG_RANGE", nil, replyOf(`"3"`)),
	)
	var got []string
	for answer, err := range probe.NewProbe(group).LiveNative(t.Context(), probe.Values{}) {
		if e, ok := errors.AsType[*quorate.Error](err); ok {
			got = append(got, e.Reason)
		} else if e, ok := errors.AsType[*typed.ForbiddenError](answer.Err); ok {
			got = append(got, e.Code)
		} else {
			got = append(got, answer.Value)
		}
	}
	if want := []string{"1", "FORBIDDEN", "2", "3", "NOT_FINALIZED"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLiveEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var last error
	for _, last = range scripted(t, endWith("SHUTTING_DOWN", nil, replyOf("1"))).Live(ctx, get) {
		cancel()
	}
	if !errors.Is(last, context.Canceled) {
		t.Errorf("got %v, want a cancellation", last)
	}
}

func TestUserSendsOneKeyPerCommand(t *testing.T) {
	keys := make(chan string, 5)
	submit := func(reason string) step {
		return func(stream grpc.ServerStream) error {
			var r pb.SubmitRequest
			if err := stream.RecvMsg(&r); err != nil || r.Ticket != nil || r.IdempotencyKey == "" {
				t.Errorf("got %v, %v; want a key and no ticket", &r, err)
			}
			if keys <- r.IdempotencyKey; reason != "" {
				return endWith(reason, nil)(stream)
			}
			return stream.SendMsg(&pb.SubmitResponse{Outcome: replyOf("1")})
		}
	}
	sharded := scripted(t, refuseUser, submit("OUTCOME_UNKNOWN"), submit("WRONG_RANGE"), submit(""), submit("")).ForKey(get)
	increment(t, sharded, "1")
	increment(t, sharded, "1")
	if got := []string{<-keys, <-keys, <-keys, <-keys}; got[0] != got[1] || got[1] != got[2] || got[2] == got[3] {
		t.Errorf("got the keys %q", got)
	}
	increment(t, scripted(t, refuseUser, submit("")), "1")
}
