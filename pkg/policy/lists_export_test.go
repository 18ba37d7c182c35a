package policy

func init() { longList = 1 } // generated rules are short
