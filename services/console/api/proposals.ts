export interface ProposalsApi {}
