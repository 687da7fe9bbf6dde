package history

// Has reports whether the build has all classes of c, which must not include ClassPush.
func (e Entry) Has(c Class) bool { return e.class&c == c }
