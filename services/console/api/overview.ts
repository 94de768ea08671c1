export interface OverviewApi {}
