package api

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"understudy/internal/streaming/access"
	"understudy/internal/streaming/acl"
	"understudy/internal/streaming/refusal"
	"understudy/internal/streaming/wire"
)

// DescribeAcls, CreateAcls and DeleteAcls (keys 29 to 31), versions 0 to 3. v1 adds prefixed
// patterns. Without an authorizer, they return SECURITY_DISABLED.

// aclHandlers read and change the ACLs. acls is nil if the broker has no authorizer.
type aclHandlers struct {
	*node
	acls ACLs
}

func (h *aclHandlers) describeACLsAPI() api {
	return api{key: 29, max: 3, administer: h.handleDescribeACLs, needs: onCluster(access.Describe)}
}
func (h *aclHandlers) createACLsAPI() api {
	return api{key: 30, max: 3, administer: h.handleCreateACLs, needs: onCluster(access.Alter), refuse: refuseCreateACLs}
}
func (h *aclHandlers) deleteACLsAPI() api {
	return api{key: 31, max: 3, administer: h.handleDeleteACLs, needs: onCluster(access.Alter), refuse: refuseDeleteACLs}
}

var (
	errNoAuthorizerOnBroker = refusal.New(kerr.SecurityDisabled, "No Authorizer is configured on the broker")
	errNoAuthorizer         = refusal.New(kerr.SecurityDisabled, "No Authorizer is configured.")
)

func (h *aclHandlers) handleDescribeACLs(request *wire.Request, store Store) {
	body := request.Body.(*kmsg.DescribeACLsRequest)
	response := respond[*kmsg.DescribeACLsResponse](request)
	if h.acls == nil {
		response.ErrorCode, response.ErrorMessage = refusal.Code(errNoAuthorizerOnBroker), refusal.Message(errNoAuthorizerOnBroker)
		request.Reply(response)
		return
	}
	filter, err := filterOf(body.ResourceType, body.ResourceName, body.ResourcePatternType, body.Principal, body.Host, body.Operation, body.PermissionType)
	if err != nil {
		response.ErrorCode, response.ErrorMessage = refusal.Code(err), refusal.Message(err)
		request.Reply(response)
		return
	}
	defer request.Reply(response)
	places := map[acl.Pattern]int{}
	for _, b := range h.described(store, &filter) {
		at, known := places[b.Pattern]
		if !known {
			at = len(response.Resources)
			places[b.Pattern] = at
			resource := kmsg.NewDescribeACLsResponseResource()
			resource.ResourceType, resource.ResourceName = kmsg.ACLResourceType(b.Kind), b.Name
			resource.ResourcePatternType = kmsg.ACLResourcePatternType(b.Type)
			response.Resources = append(response.Resources, resource)
		}
		entry := kmsg.NewDescribeACLsResponseResourceACL()
		entry.Principal, entry.Host, entry.Operation, entry.PermissionType = b.Principal, b.Host, kmsg.ACLOperation(b.Operation), permissionOf(b.Deny)
		response.Resources[at].ACLs = append(response.Resources[at].ACLs, entry)
	}
}

// describeWait is how long a description waits for the ensemble.
const describeWait = 2 * time.Second

// described includes the latest changes of other brokers. Without the ensemble it returns the ACLs that this broker
// enforces, as Apache's always does.
func (h *aclHandlers) described(store Store, filter *acl.Filter) []acl.Binding {
	ctx, cancel := h.runner.WithTimeout(context.Background(), describeWait)
	defer cancel()
	_ = h.catchUp(ctx, store)
	return h.acls.Matching(filter)
}

// catchUp makes this broker use all ACLs that were acknowledged before the request, and the request's own.
func (h *aclHandlers) catchUp(ctx context.Context, store Store) error {
	if err := store.SyncOnce(ctx); err != nil {
		return err
	}
	return h.acls.CatchUp(ctx)
}

func permissionOf(deny bool) kmsg.ACLPermissionType {
	if deny {
		return kmsg.ACLPermissionTypeDeny
	}
	return kmsg.ACLPermissionTypeAllow
}

// filterOf returns the filter of a DescribeAcls or DeleteAcls request. For the resource type,
// operation and permission, ANY leaves the filter's field empty, which matches all values. A value
// that this release does not know is an error: it must not match everything.
func filterOf(
	kind kmsg.ACLResourceType, name *string, pattern kmsg.ACLResourcePatternType,
	principal, host *string, operation kmsg.ACLOperation, permission kmsg.ACLPermissionType,
) (acl.Filter, error) {
	filter := acl.Filter{Type: acl.PatternType(pattern), Name: name, Principal: principal, Host: host}
	knownResource := kind >= kmsg.ACLResourceTypeAny && kind <= kmsg.ACLResourceTypeUser && filter.Type >= acl.AnyPattern && filter.Type <= acl.Prefixed
	knownOperation := operation >= kmsg.ACLOperationAny && access.Operation(operation) <= access.TwoPhaseCommit
	knownPermission := permission >= kmsg.ACLPermissionTypeAny && permission <= kmsg.ACLPermissionTypeAllow
	if !knownResource || !knownOperation || !knownPermission {
		return filter, refusal.New(kerr.InvalidRequest, "The filter has an unknown resource type, pattern type, operation or permission type")
	}
	if kind != kmsg.ACLResourceTypeAny {
		filter.Kind = access.Kind(kind)
	}
	if operation != kmsg.ACLOperationAny {
		filter.Operation = access.Operation(operation)
	}
	if permission != kmsg.ACLPermissionTypeAny {
		deny := permission == kmsg.ACLPermissionTypeDeny
		filter.Deny = &deny
	}
	return filter, nil
}

func (h *aclHandlers) handleCreateACLs(request *wire.Request, store Store) {
	if h.acls == nil {
		refuseCreateACLs(request, errNoAuthorizer)
		return
	}
	body := request.Body.(*kmsg.CreateACLsRequest)
	response := respond[*kmsg.CreateACLsResponse](request)
	for i := range body.Creations {
		result := kmsg.NewCreateACLsResponseResult()
		if err := h.create(store, request, &body.Creations[i]); err != nil {
			result.ErrorCode, result.ErrorMessage = h.code(err), refusal.Message(err)
		}
		response.Results = append(response.Results, result)
	}
	if err := h.useChanged(store); err != nil {
		refuseCreateACLs(request, err)
		return
	}
	request.Reply(response)
}

func (h *aclHandlers) create(store Store, request *wire.Request, c *kmsg.CreateACLsRequestCreation) error {
	operation := access.Operation(c.Operation)
	allowsOrDenies := c.PermissionType == kmsg.ACLPermissionTypeAllow || c.PermissionType == kmsg.ACLPermissionTypeDeny
	switch {
	case c.ResourcePatternType != kmsg.ACLResourcePatternTypeLiteral && c.ResourcePatternType != kmsg.ACLResourcePatternTypePrefixed:
		return refusal.New(kerr.InvalidRequest, "The pattern type of a new ACL is LITERAL or PREFIXED")
	case c.ResourceType < kmsg.ACLResourceTypeTopic || c.ResourceType > kmsg.ACLResourceTypeUser || c.ResourceName == "":
		return refusal.New(kerr.InvalidRequest, "Invalid resource")
	case c.ResourceType == kmsg.ACLResourceTypeCluster && c.ResourceName != access.Cluster.Name:
		return refusal.New(kerr.InvalidRequest, "The only valid name for the CLUSTER resource is %s", access.Cluster.Name)
	case operation < acl.All || operation > access.DescribeTokens || !allowsOrDenies:
		return refusal.New(kerr.InvalidRequest, "Invalid operation or permission type")
	case !strings.Contains(c.Principal, ":") || c.Host == "":
		return refusal.New(kerr.InvalidRequest, "Could not parse the principal %q or the host %q", c.Principal, c.Host)
	}
	entry := acl.Entry{Principal: c.Principal, Host: c.Host, Operation: operation, Deny: c.PermissionType == kmsg.ACLPermissionTypeDeny}
	pattern := acl.Pattern{Type: acl.PatternType(c.ResourcePatternType), Kind: access.Kind(c.ResourceType), Name: c.ResourceName}
	return h.change(store, request, "create ACL", acl.Binding{Pattern: pattern, Entry: entry}, func(entries []acl.Entry) []acl.Entry {
		if slices.Contains(entries, entry) {
			return entries
		}
		return append(entries, entry)
	})
}

// change changes the entries of a pattern.
func (h *aclHandlers) change(store Store, request *wire.Request, action string, b acl.Binding, change func([]acl.Entry) []acl.Entry) error {
	ctx, cancel := h.storeContext()
	defer cancel()
	err := store.ChangeACL(ctx, b.Pattern, change)
	h.audit(request, err, action, "resource", kmsg.ACLResourceType(b.Kind), "pattern", kmsg.ACLResourcePatternType(b.Type), "name", b.Name,
		"principal", b.Principal, "host", b.Host, "operation", kmsg.ACLOperation(b.Operation), "permission", permissionOf(b.Deny))
	return err
}

// useChanged makes this broker use the new ACLs before the client gets the response.
func (h *aclHandlers) useChanged(store Store) error {
	ctx, cancel := h.storeContext()
	defer cancel()
	return h.catchUp(ctx, store)
}

func (h *aclHandlers) handleDeleteACLs(request *wire.Request, store Store) {
	if h.acls == nil {
		refuseDeleteACLs(request, errNoAuthorizer)
		return
	}
	body := request.Body.(*kmsg.DeleteACLsRequest)
	ctx, cancel := h.storeContext()
	defer cancel()
	err := store.VoidPendingACLs(ctx)
	if err == nil {
		err = h.catchUp(ctx, store)
	}
	if err != nil {
		refuseDeleteACLs(request, err)
		return
	}
	response := respond[*kmsg.DeleteACLsResponse](request)
	deleted := map[acl.Binding]bool{} // by earlier filters
	for i := range body.Filters {
		response.Results = append(response.Results, h.remove(store, request, &body.Filters[i], deleted))
	}
	if err := h.useChanged(store); err != nil {
		refuseDeleteACLs(request, err)
		return
	}
	request.Reply(response)
}

func (h *aclHandlers) remove(store Store, request *wire.Request, f *kmsg.DeleteACLsRequestFilter, deleted map[acl.Binding]bool) kmsg.DeleteACLsResponseResult {
	result := kmsg.NewDeleteACLsResponseResult()
	filter, err := filterOf(f.ResourceType, f.ResourceName, f.ResourcePatternType, f.Principal, f.Host, f.Operation, f.PermissionType)
	if err != nil {
		result.ErrorCode, result.ErrorMessage = h.code(err), refusal.Message(err)
		return result
	}
	for _, b := range h.acls.Matching(&filter) {
		if deleted[b] {
			continue
		}
		matching := kmsg.NewDeleteACLsResponseResultMatchingACL()
		matching.ResourceType, matching.ResourceName, matching.ResourcePatternType = kmsg.ACLResourceType(b.Kind), b.Name, kmsg.ACLResourcePatternType(b.Type)
		matching.Principal, matching.Host, matching.Operation, matching.PermissionType = b.Principal,
			b.Host, kmsg.ACLOperation(b.Operation), permissionOf(b.Deny)
		err := h.change(store, request, "delete ACL", b, func(entries []acl.Entry) []acl.Entry {
			return slices.DeleteFunc(entries, func(e acl.Entry) bool { return e == b.Entry })
		})
		if deleted[b] = err == nil; err != nil {
			matching.ErrorCode, matching.ErrorMessage = h.code(err), refusal.Message(err)
		}
		result.MatchingACLs = append(result.MatchingACLs, matching)
	}
	return result
}

// refuseCreateACLs and refuseDeleteACLs return an error for each ACL or filter of the request.
func refuseCreateACLs(request *wire.Request, err error) {
	response := respond[*kmsg.CreateACLsResponse](request)
	for range request.Body.(*kmsg.CreateACLsRequest).Creations {
		result := kmsg.CreateACLsResponseResult{ErrorCode: refusal.Code(err), ErrorMessage: refusal.Message(err)}
		response.Results = append(response.Results, result)
	}
	request.Reply(response)
}

func refuseDeleteACLs(request *wire.Request, err error) {
	response := respond[*kmsg.DeleteACLsResponse](request)
	for range request.Body.(*kmsg.DeleteACLsRequest).Filters {
		result := kmsg.DeleteACLsResponseResult{ErrorCode: refusal.Code(err), ErrorMessage: refusal.Message(err)}
		response.Results = append(response.Results, result)
	}
	request.Reply(response)
}
