package loader

// Deprecated: Use Handle.
func (p Program) FD() int { return p.prog.FD() }
