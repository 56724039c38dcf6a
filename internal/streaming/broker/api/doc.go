// Package api answers the requests of Kafka's protocol. It reaches the cluster's stored metadata only
// through the interfaces of Mode.
//
// A request goes through these steps:
//
//  1. Package wire authenticates the connection, and reads and decodes the request. The request
//     carries its origin: principal, listener name and client address.
//  2. admit checks the permission that the API declares (permission.go). A handler checks the
//     permissions for topics, groups and other resources that it answers one by one.
//  3. The handler answers. It validates and translates, and owns no state.
//  4. Package wire asks the quotas how long the client has to pause, and puts that into the
//     response. It sends the response, and does not read the connection until the pause is over.
//
// There is one file per API key, named NN_name.go. Its header lists the versions and what each
// added. The file returns the API as data (api), from which ApiVersions is built. Handlers are
// methods of the types in handlers.go, each of which has the parts of the broker that its requests
// need.
//
// The handlers of a connection's requests are called in order, on the goroutine that reads the
// connection. They must not wait: a response that takes time is sent from a callback. If the later
// requests must not overtake, the handler continues in wire.Request.Hold.
package api
