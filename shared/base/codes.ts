/** The error codes of Synod. The names are those of gRPC; only `wire` knows their numbers. */
export type Code =
  | 'INVALID_ARGUMENT'
  | 'OUT_OF_RANGE'
  | 'NOT_FOUND'
  | 'ALREADY_EXISTS'
  | 'PERMISSION_DENIED'
  | 'FAILED_PRECONDITION'
  | 'RESOURCE_EXHAUSTED'
  | 'UNAVAILABLE'
  | 'DEADLINE_EXCEEDED'
  | 'UNIMPLEMENTED'
  | 'ABORTED'
  | 'CANCELLED'
  | 'DATA_LOSS'
  | 'INTERNAL'
  | 'UNAUTHENTICATED'
  | 'UNKNOWN';
