//! Why the store refuses a request.

macro_rules! refusals {
    ($($(#[$doc:meta])* $name:ident = $code:literal $text:literal;)*) => {
        /// Nothing was changed. Clients of etcd compare the texts that begin with `etcdserver:`.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum Refusal { $($(#[$doc])* $name),* }

        impl Refusal {
            /// Returns the answer of the store.
            pub fn text(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }

            /// Returns the status code of gRPC.
            pub fn code(self) -> i32 {
                match self { $(Self::$name => $code),* }
            }

            /// Recognises an answer of the store.
            pub fn of(text: &[u8]) -> Option<Self> {
                [$(Self::$name),*].into_iter().find(|refusal| refusal.text().as_bytes() == text)
            }
        }
    };
}

refusals! {
    /// The key is empty.
    NoKey = 3 "etcdserver: key is not provided";
    /// `ignore_value` or `ignore_lease` for a key that does not exist; or an empty operation.
    KeyNotFound = 3 "etcdserver: key not found";
    /// A value, and `ignore_value`.
    ValueProvided = 3 "etcdserver: value is provided";
    /// A lease, and `ignore_lease`.
    LeaseProvided = 3 "etcdserver: lease is provided";
    /// A transaction is over its limits.
    TooManyOperations = 3 "etcdserver: too many operations in txn request";
    /// A transaction can change a key twice.
    DuplicateKey = 3 "etcdserver: duplicate key given in txn request";
    /// A value, or the whole request, is over its limit.
    TooLarge = 3 "etcdserver: request is too large";
    /// The history begins after the revision.
    Compacted = 11 "etcdserver: mvcc: required revision has been compacted";
    /// The store has not reached the revision.
    FutureRevision = 11 "etcdserver: mvcc: required revision is a future revision";
    /// The lease has ended, or has never existed.
    LeaseNotFound = 5 "etcdserver: requested lease not found";
    /// The id of a new lease is in use.
    LeaseExists = 9 "etcdserver: lease already exists";
    /// More than [`MAX_TTL_S`](super::MAX_TTL_S).
    TtlTooLarge = 11 "etcdserver: too large lease TTL";
    /// The key is over its limit.
    KeyTooLong = 3 "the key is longer than 4096 bytes";
    /// The key begins with the 12 bytes that the store uses for its own records.
    KeyReserved = 3 "keys that begin with these 12 bytes are reserved for the store";
    /// An enum has a number that this release does not know.
    UnknownOption = 3 "unknown kind of comparison or of sorting";
    /// One request would hold up all others.
    TooMuchWork = 8 "the request reads more than 64 MiB, with 400 bytes for each key; use smaller ranges";
    /// The answer is over its limit.
    AnswerTooLarge = 8 "the answer would have more than 2 MiB; read large ranges outside of a transaction, and without prev_kv";
    /// A query before the first command of this kind. Submit [`Request::default`](super::Request::default).
    NoHistory = 14 "the store keeps no history yet";
}
