/** The supported values of a port's `protocol`. */
export const protocols = ['SCTP', 'TCP', 'UDP'];
