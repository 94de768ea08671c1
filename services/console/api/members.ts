export interface MembersApi {}
