package lxcmap

// Deprecated: Use Flags.
func (c *Config) Audit(id uint16) (on bool, err error) {
	flags, err := c.Flags(id)
	return flags&FlagAudit != 0, err
}

// Deprecated: Use SetFlags.
func (c *Config) SetAudit(id uint16, on bool) error {
	flags, err := c.Flags(id)
	if err != nil {
		return err
	}
	if on {
		return c.SetFlags(id, flags|FlagAudit)
	}
	return c.SetFlags(id, flags&^FlagAudit)
}
