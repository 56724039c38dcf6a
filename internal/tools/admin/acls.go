package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACLPattern names resources. For filters, the pattern can also be ANY or MATCH.
type ACLPattern struct {
	Kind    kmsg.ACLResourceType
	Name    string
	Pattern kmsg.ACLResourcePatternType
}

func (p ACLPattern) String() string {
	return fmt.Sprintf("(resourceType=%v, name=%s, patternType=%v)", p.Kind, p.Name, p.Pattern)
}

// ACLEntry allows or denies something.
type ACLEntry struct {
	Principal, Host string
	Operation       kmsg.ACLOperation
	Permission      kmsg.ACLPermissionType
}

func (e ACLEntry) String() string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%v, permissionType=%v)", e.Principal, e.Host, e.Operation, e.Permission)
}

// ACLList is the access control list of some resources.
type ACLList struct {
	Resources ACLPattern
	Entries   []ACLEntry
}

func AddACLs(ctx context.Context, client *Client, list ACLList) error {
	if err := requirePattern(ctx, client, list); err != nil {
		return err
	}
	request := kmsg.NewPtrCreateACLsRequest()
	for _, e := range list.Entries {
		creation := kmsg.NewCreateACLsRequestCreation()
		creation.ResourceType, creation.ResourceName, creation.ResourcePatternType = list.Resources.Kind, list.Resources.Name, list.Resources.Pattern
		creation.Principal, creation.Host, creation.Operation, creation.PermissionType = e.Principal, e.Host, e.Operation, e.Permission
		request.Creations = append(request.Creations, creation)
	}
	response, err := request.RequestWith(ctx, client.Requests)
	if err != nil {
		return Outcome(err)
	}
	var errs []error
	for _, result := range response.Results {
		errs = append(errs, Outcome(RefusedCode(result.ErrorCode, result.ErrorMessage)))
	}
	return errors.Join(errs...)
}

// requirePattern refuses a prefix that Kafka 1.1 would take for a whole name.
func requirePattern(ctx context.Context, client *Client, list ACLList) error {
	if list.Resources.Pattern != kmsg.ACLResourcePatternTypePrefixed {
		return nil
	}
	return client.Require(ctx, kmsg.CreateACLs, 1, "ACLs for prefixes")
}

// RemoveACLs removes entries from the lists that a filter names. Without entries, it removes all.
func RemoveACLs(ctx context.Context, client *Client, list ACLList) error {
	if err := requirePattern(ctx, client, list); err != nil {
		return err
	}
	request := kmsg.NewPtrDeleteACLsRequest()
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.ResourceType, filter.ResourceName, filter.ResourcePatternType = list.Resources.Kind, &list.Resources.Name, list.Resources.Pattern
	filter.Operation, filter.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	for _, e := range list.Entries {
		one := filter
		one.Principal, one.Host, one.Operation, one.PermissionType = &e.Principal, &e.Host, e.Operation, e.Permission
		request.Filters = append(request.Filters, one)
	}
	if len(list.Entries) == 0 {
		request.Filters = append(request.Filters, filter)
	}
	response, err := request.RequestWith(ctx, client.Requests)
	if err != nil {
		return Outcome(err)
	}
	var errs []error
	for _, result := range response.Results {
		errs = append(errs, Outcome(RefusedCode(result.ErrorCode, result.ErrorMessage)))
	}
	return errors.Join(errs...)
}

// ListACLs returns the lists that the filters name, each once. No filter names all.
func ListACLs(ctx context.Context, client *Client, filters []ACLPattern) ([]ACLList, error) {
	if len(filters) == 0 {
		filters = []ACLPattern{{Kind: kmsg.ACLResourceTypeAny, Pattern: kmsg.ACLResourcePatternTypeAny}}
	}
	var lists []ACLList
	for _, filter := range filters {
		request := kmsg.NewPtrDescribeACLsRequest()
		request.ResourceType, request.ResourcePatternType = filter.Kind, filter.Pattern
		if filter.Kind != kmsg.ACLResourceTypeAny {
			request.ResourceName = &filter.Name
		}
		request.Operation, request.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		response, err := request.RequestWith(ctx, client.Requests)
		if err == nil {
			err = RefusedCode(response.ErrorCode, response.ErrorMessage)
		}
		if err != nil {
			return nil, err
		}
		for _, resource := range response.Resources {
			list := ACLList{Resources: ACLPattern{resource.ResourceType, resource.ResourceName, resource.ResourcePatternType}}
			if slices.ContainsFunc(lists, func(l ACLList) bool { return l.Resources == list.Resources }) {
				continue // two filters name it
			}
			for _, e := range resource.ACLs {
				list.Entries = append(list.Entries, ACLEntry{e.Principal, e.Host, e.Operation, e.PermissionType})
			}
			lists = append(lists, list)
		}
	}
	return lists, nil
}
