// Package zkclient is a ZooKeeper client. Brokers and tools use it with understudy's and with
// Apache's ensembles.
//
// A Client is one session. Its requests are pipelined over one connection, and answered in the
// order in which they were started. One write sends many queued requests. The client keeps the
// session alive. When a connection is lost, it re-attaches the session to the next server, and sets
// its one-shot watches again.
//
// # Callbacks
//
// One goroutine of the client, the event goroutine, delivers watch events (Config.OnEvent), changes
// of state (Config.OnState) and the results of Start, one at a time and in the order in which they
// arrived. An event is delivered before the replies that followed it, and the loss of the
// connection before the results of the requests that were lost with it. Therefore a callback must
// not wait for the client: Do, DoAll and Close panic when a callback calls them, because they could
// never return. Use Start there, or another goroutine.
//
// # Lost connections
//
// If the connection is lost before the reply to a request arrives, the result is ErrConnectionLoss.
// The request may or may not have been applied, and the client never repeats it. This is the result
// of all requests that were started before the loss and not answered, even if they were not sent.
// So a later one is never executed without the earlier ones. A request that is started without a
// connection waits for the next one.
//
// # Expiry
//
// Only the ensemble decides that a session has expired. Then the state is Expired, the client is
// finished, and its owner makes a new one. A client without a connection cannot know. When it has
// had none for Session.Timeout, the state is Doubtful.
// The owner must then act as if the session had expired, until Connected or Expired follows.
package zkclient
