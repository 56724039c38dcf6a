package wire

// Waits reports whether the request is unanswered, and its handler has passed a function to OnClose. Like Hurry, it
// may be called at any time, also after the answer.
func (r *Request) Waits() bool {
	if r.conn == nil {
		return false
	}
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	return r.onClose != nil
}

// Hurry makes the handler answer a request that waits, as the end of its connection would.
func (r *Request) Hurry() {
	if r.conn == nil {
		return
	}
	r.conn.mu.Lock()
	hurry := r.onClose
	r.onClose = nil
	r.conn.mu.Unlock()
	if hurry != nil {
		hurry()
	}
}
