package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/tools/fleet"
)

// createACLs makes lists for topics, each for another user. One of a hundred holds for the topics
// that are measured; the first of these is for all users.
func createACLs(ctx context.Context, f *fleet.Fleet, count int) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(f.Bootstrap()...))
	if err != nil {
		return err
	}
	defer client.Close()
	creations := make([]kmsg.CreateACLsRequestCreation, count)
	for i := range creations {
		creations[i] = kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, ResourceName: "produce",
			Principal: fmt.Sprintf("User:%d", i), Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		if i%100 != 0 {
			creations[i].ResourceName = fmt.Sprintf("other-%d", i)
		}
	}
	creations[0].Principal = "User:*"
	for part := range slices.Chunk(creations, 500) { // more would take longer than the client waits
		request := kmsg.NewPtrCreateACLsRequest()
		request.Creations = part
		response, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, result := range response.Results {
			if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}
